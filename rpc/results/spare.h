// Reserved space at the end of option and result structs, so that they can grow without breaking
// the ABI. Programs must not use it. docs/internals/library.md explains how to add a field.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace holdfast {

template <size_t kWords = 8>
struct Spare {
  // A new numeric field takes the place of the first word, which older programs set to zero.
  std::array<uint64_t, kWords> words = {};
  // Holds new strings, lists and callbacks. An older program copies and frees them opaquely.
  std::shared_ptr<const void> more = {};

  // Always equal, so that a program compares only the fields that it knows.
  bool operator==(const Spare&) const { return true; }
};

}  // namespace holdfast
