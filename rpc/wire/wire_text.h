// Texts and bytes in messages, for the files that convert them.
#pragma once

#include <capnp/blob.h>

#include <string>

#include "rpc/wire/convert.h"

namespace holdfast::rpc::detail {

inline std::string text(capnp::Text::Reader from) {
  return std::string(from.begin(), from.size());
}
inline capnp::Text::Reader text(const std::string& from) {
  return capnp::Text::Reader(from.c_str(), from.size());
}
inline std::string bytes(capnp::Data::Reader from) {
  return std::string(reinterpret_cast<const char*>(from.begin()), from.size());
}
inline capnp::Data::Reader bytes(const std::string& from) {
  return capnp::Data::Reader(reinterpret_cast<const kj::byte*>(from.data()), from.size());
}

}  // namespace holdfast::rpc::detail
