// Between the RPC structs of clients' calls and plain structs.
//
// Commands and answers use the codec of the log (locks/codec.h). This file adds what only the RPC
// has: errors as values for whatever a client sends, and the results of reads.
#pragma once

#include <optional>
#include <variant>
#include <vector>

#include "lockcore/base/command.capnp.h"
#include "lockcore/base/error.h"
#include "lockcore/base/in_place.h"
#include "lockcore/locks/codec.h"
#include "lockcore/locks/lock_table.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::rpc {

template <class T>
using Read = std::variant<T, base::Error>;

// The codec of the log does the work.
using locks::codec::fill_answer;
using locks::codec::fill_ballot;
using locks::codec::fill_error;
using locks::codec::fill_key;
using locks::codec::fill_owner;
using locks::codec::read_error;
using locks::codec::read_key;

// Calls `read` on a client's message, and turns all that the codec throws into an Error.
template <class ReadIt>
auto read_request(ReadIt read) -> Read<decltype(read())> {
  try {
    return Read<decltype(read())>(std::in_place_index<0>, base::ResultOf<ReadIt>{read});
  } catch (const locks::codec::TooMany& too_many) {
    return too_many.error;
  } catch (const locks::codec::NotOfThisVersion& unknown) {
    return base::Error{base::ErrorCode::kUnsupported, unknown.why, {}};
  } catch (const kj::Exception& damage) {
    return base::Error{base::ErrorCode::kInvalidArgument,
                       std::string("the request can't be read: ") + damage.getDescription().cStr(),
                       {}};
  }
}
Read<std::vector<base::LeaseId>> read_leases(capnp::List<uint64_t>::Reader from);

// Of a server's answers. These throw kj::Exception if the message is damaged, which breaks the
// call's promise. An answer of an unknown kind is an Error `unsupported`.
locks::Answer read_answer(wire::Answer::Reader from);
base::Owner read_owner(wire::Owner::Reader from);  // with its proven name
locks::PolicyInfo read_policy(wire::PolicyInfo::Reader from);
base::RuleRow read_rule(wire::RuleInfo::Reader from);

void fill_rule(const base::RuleRow& rule, wire::RuleInfo::Builder to);
void fill_policy(const locks::PolicyInfo& policy, wire::PolicyInfo::Builder to);
void fill_lock(const locks::LockInfo& lock, wire::LockInfo::Builder to);
void fill_lease(const locks::LeaseInfo& lease, int64_t remaining_ms, wire::LeaseInfo::Builder to);

// A bound on the bytes that this takes in an answer: pages of lists are cut by it
// (base::kMaxMessageBytes).
size_t wire_bytes(const locks::LockInfo& lock);
size_t wire_bytes(const locks::LeaseInfo& lease);
size_t wire_bytes(const base::KeyRow& key);
size_t wire_bytes(const std::shared_ptr<const base::Owner>& owner);

base::Mode read_mode(wire::Mode mode);  // of an answer; an unknown one reads as kNull
wire::Mode wire_mode(base::Mode mode);
base::LockKind read_kind(wire::LockKind kind);  // of an answer; an unknown one reads as kLock

}  // namespace holdfast::rpc
