// How messages refer to the manual.
#pragma once

#include <string>
#include <string_view>

namespace holdfast::rpc {

// Messages give no path, because the manual's directory depends on how Holdfast was installed.
inline std::string manual_page(std::string_view file) {
  return std::string(file) + " in the manual";
}

}  // namespace holdfast::rpc
