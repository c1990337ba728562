// The item cell:ID, with which locate() ends the endpoints if they name their cell (S5).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace holdfast::rpc {

// A host named "cell" is shorter, once its port is in canonical form.
inline bool is_cell_item(const std::string& located) {
  return located.starts_with("cell:") && located.size() == 21;
}

// Removes the item, and returns its id. 0: there is none.
inline uint64_t take_named_cell(std::vector<std::string>& located) {
  if (!is_cell_item(located.back())) return 0;
  const uint64_t id = std::stoull(located.back().substr(5), nullptr, 16);
  located.pop_back();
  return id;
}

}  // namespace holdfast::rpc
