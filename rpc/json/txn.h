// A transaction as `lockctl txn` and the HTTP API take it:
//   {"compare":[["version","a","==",0]],"then":[["put","a","x"]],"orelse":[["get","a"]]}
#pragma once

#include "lockcore/locks/command.h"
#include "rpc/json/reader.h"

namespace holdfast::rpc {

// Reads those three fields of the object. The caller has checked which fields it has. Throws
// JsonError.
locks::Txn txn_from_json(const JsonPlace& object);

}  // namespace holdfast::rpc
