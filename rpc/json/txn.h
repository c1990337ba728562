// A transaction as `lockctl txn` and the HTTP API take it:
//   {"compare":[["version","a","==",0]],"then":[["put","a","x"]],"orelse":[["get","a"]]}
#pragma once

#include "lockcore/locks/command.h"
#include "rpc/json/reader.h"

namespace holdfast::rpc {

// Reads the fields compare, then and orelse. The caller must check for unknown fields. Throws
// JsonError.
locks::Txn txn_from_json(const JsonPlace& object);

}  // namespace holdfast::rpc
