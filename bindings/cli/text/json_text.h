// See rpc/json/writer.h.
#pragma once

#include "rpc/json/writer.h"

namespace holdfast::cli {

using rpc::json_string;

}  // namespace holdfast::cli
