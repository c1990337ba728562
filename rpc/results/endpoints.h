// A client's list of endpoints, parsed: where to connect, and which cell to accept there.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lockcore/base/ids.h"

namespace holdfast::rpc {

// locate() stores this in its Location's `spare.more`. Read it with later_fields<Endpoints>().
struct Endpoints {
  std::vector<std::string> addresses;  // HOST:PORT or unix:PATH
  std::optional<base::CellId> cell;    // from the item cell:ID
};

}  // namespace holdfast::rpc
