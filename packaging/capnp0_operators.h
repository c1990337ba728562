// Two operators that capnp/blob.h needs in Cap'n Proto 0.9. KJ omits them from C++20 on, and relies
// on the compiler to reverse its member operators, which the standard has since forbidden (P2468).
//
// meson.build puts this file before every source, including the generated ones. It includes
// nothing, because some sources define macros that must precede the standard library's headers.
#pragma once

namespace kj {

class StringPtr;

// These are templates so that their bodies are compiled only when StringPtr is complete.
template <typename Text = StringPtr>
bool operator==(const char* left, const StringPtr& right) {
  return static_cast<const Text&>(right).operator==(left);
}

template <typename Text = StringPtr>
bool operator!=(const char* left, const StringPtr& right) {
  return static_cast<const Text&>(right).operator!=(left);
}

}  // namespace kj
