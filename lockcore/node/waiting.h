// Waiting: which calls of this node's clients wait, and for what.
//
// Two kinds. A mutation waits for its operation to be applied, found by (client, number); several
// calls may wait for one operation, since retries attach (G7). A renewal, a read or a lookup
// waits for a confirm round that began after it arrived (P8).
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <unordered_map>
#include <variant>
#include <vector>

#include "lockcore/base/ids.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/locks/command.h"
#include "lockcore/node/effects.h"

namespace holdfast::node {

struct AnswerKeyHash {
  size_t operator()(const base::AnswerKey& key) const noexcept {
    return std::hash<base::ClientId>{}(key.client) ^ (key.number * 0xD6E8FEB86659FD93ULL);
  }
};

// Calls that wait for an operation.
class OperationWaits {
 public:
  bool contains(const base::AnswerKey& key) const { return refs_.contains(key); }
  void add(const base::AnswerKey& key, ClientRef ref);
  void drop(ClientRef ref);
  // Appends everybody who waits for `key`.
  void list(const base::AnswerKey& key, std::vector<ClientRef>& to) const;
  // Removes and visits everybody who waits for `key`.
  void take(const base::AnswerKey& key, const std::function<void(ClientRef)>& visit);
  void take_all(const std::function<void(ClientRef)>& visit);

 private:
  std::unordered_multimap<base::AnswerKey, ClientRef, AnswerKeyHash> refs_;
  std::unordered_map<ClientRef, base::AnswerKey> keys_;  // the inverse
};

// Calls that wait for a confirm round.
struct RenewCall {
  ClientRef ref = 0;
  RenewRequest request;
  std::vector<Renewal> answers;  // one for every lease
  // Indexes of those that are open: all before the round is through, then the leases whose end is
  // proposed.
  std::vector<uint32_t> undecided;
  std::optional<base::Error> refusal = {};
};
struct ReadCall {
  ClientRef ref = 0;
  base::Slot chosen;  // was known chosen when it came: has to be applied
};
// A mutation whose fate may be recorded already: the record is looked up after a confirm round,
// before anything is refused (G7).
struct LookupCall {
  ClientRef ref = 0;
  locks::Command command;
};
// A membership change is decided by what is known after a confirm round.
struct AdminCall {
  ClientRef ref = 0;
  AdminRequest request;
};
// Who waits for the change or the transfer that is under way: retries attach here too. Calls that
// were dropped stay in it, so further ones are refused as if they asked for something else.
using AdminCallers = std::vector<ClientRef>;
constexpr size_t kMaxAdminCallers = 64;
// The counter of a call whose round has not been asked for yet. No echo reaches it.
constexpr base::Confirm kUndrawn{~uint64_t{0}};
struct ConfirmWait {
  base::Confirm needed;
  std::variant<RenewCall, ReadCall, LookupCall, AdminCall> call;
};

}  // namespace holdfast::node
