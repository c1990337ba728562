// Room at the end of options and results, so that they can grow while compiled programs keep
// working. Programs never use it. docs/internals/library.md tells how a release adds a field.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace holdfast {

template <size_t kWords = 8>
struct Spare {
  // A later number takes the place of the first word. An older program sets it to zero.
  std::array<uint64_t, kWords> words = {};
  // Later texts, lists and callbacks. An older program copies and frees them without knowing them.
  std::shared_ptr<const void> more = {};

  // A program compares only the fields that it knows.
  bool operator==(const Spare&) const { return true; }
};

}  // namespace holdfast
