// Op: one operation on its way: a caller's, or one that the core started itself.
#pragma once

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "bindings/cpp/src/core/holds.h"
#include "bindings/cpp/src/core/messages.h"
#include "lockcore/base/time.h"

namespace holdfast::client {

enum class OpKind : uint8_t {
  // Mutations: numbered, retried with the same number until answered (G7).
  kOpen,
  kAdopt,
  kClose,
  kAcquire,
  kConvert,
  kCancelWait,
  kRelease,
  kSetTtl,
  kTxn,
  kSetValue,
  kCommand,  // any other whose answer is Done
  kForget,
  // The others may be sent any number of times.
  kRegister,
  kRenew,
  kRead,
  kReadAnywhere,  // any node may answer
  kCheck,         // asks whether holds were taken by force
  kQuestion,      // asks one certain node for its status
  kAdopted,       // sends nothing: waits until the former owner can't believe in the lease any more
};
constexpr size_t kOpKinds = static_cast<size_t>(OpKind::kAdopted) + 1;

// -- what only some ops need ----------------------------------------------------------------------

struct Opening {      // kOpen, and the kRenew that follows if its answer was late
  bool keep = false;  // the lease becomes a session
  bool renew_by_hand = false;
  base::Duration ride_out = {};
  base::Instant wait_ends = {};   // see OpenCall::wait
  bool had_leader = false;        // when the call's timeout last ran out
  locks::LeaseOpened lease = {};  // once the cell has answered
  CallId first = 0;               // the kAcquire that goes ahead with it
  uint32_t losses = 0;            // as the kRenew was told
};
// A kAcquire that is sent behind the kOpen of its lease, before its caller can ask for it. It is
// sent once, and its answers are ignored: the cell keeps them for the copy that the caller sends
// (G7).
struct Ahead {
  CallId open = 0;
};
struct Adoption {  // each step of an adoption: kAdopt, kRead, kRenew and kAdopted
  locks::LeaseOpened lease;
  bool renew_by_hand = false;
  base::Duration ride_out;
  base::Instant usable_from;
};
// A kAcquire or kConvert that is being cancelled, and each kRelease that gives its late grant back.
struct GivenUp {
  std::optional<Failure> failure;  // for the caller, once all is settled; nothing: NotAcquired
  bool is_wanted = false;          // only a copy has failed: the caller still takes a grant
  CallId wait = 0;                 // the kAcquire or kConvert
  CallId cancel = 0;               // its kCancelWait
};
struct Cancelling {  // kCancelWait
  CallId wait = 0;   // 0: it cancels an open
};
struct Renewal {                    // a kRenew of sessions
  std::vector<SessionId> sessions;  // parallel to the leases of the request
};
struct Check {  // kCheck
  std::vector<Doubt> doubts;
  std::optional<base::Instant> renewal = {};  // sent then; it counts once the doubts are settled
};
struct GrantCheck {  // a kCheck of a grant that its caller hasn't got yet
  CallId acquire = 0;
  std::vector<base::Token> tokens;
  uint32_t losses = 0;  // of the session, when the check began
  size_t index = 0;     // of the token in question
};
struct Question {       // kQuestion
  uint32_t node = 0;    // kNoNode: at the end of the lifeline
  uint64_t survey = 0;  // 0: the router asks
};

struct Op {
  // Calls keeps these.
  uint32_t slot = 0;
  bool used = false;
  OpKind kind = OpKind::kRead;
  CallId id = 0;
  // With a caller: when the caller wants an answer. Without one: when the core stops trying.
  base::Instant deadline = base::kNever;
  base::Instant resend_at = base::kNever;  // after a refusal that may pass

  // The handlers keep these.
  Ref ref = 0;
  SessionId session = 0;  // 0: of no session
  Request request;
  std::variant<std::monostate, Opening, Ahead, Adoption, GivenUp, Cancelling, Renewal, Check,
               GrantCheck, Question>
      context;
  bool wait = false;                 // its answer may take for ever
  bool deadline_until_sent = false;  // the deadline falls away with the first sending
  bool heard = false;                // the cell has applied the command, and read its OpId
  bool is_of_lost_hold = false;      // kRelease: the hold's loss has been logged already
  uint32_t losses = 0;  // kAcquire: so many losses of its session are known to be of other grants
  CallId check = 0;     // kAcquire: its last GrantCheck

  // Outbox keeps these.
  bool queued = false;
  uint32_t attempts = 0;
  size_t bytes = 0;             // of a command in flight
  uint64_t kept_until_ms = 0;   // of the ticket under which it is numbered
  ConnectionId connection = 0;  // in flight there; 0: not in flight
  RequestId in_flight = 0;
  base::Instant first_sent;
  base::Instant last_sent;

  bool is_mutation() const { return kind <= OpKind::kForget; }
  bool takes() const { return kind == OpKind::kOpen || kind == OpKind::kAdopt || may_queue(); }
  // The cell lets these go beyond a client's limits, so that it gets out of them.
  bool gives_back() const {
    return kind == OpKind::kClose || kind == OpKind::kCancelWait || kind == OpKind::kRelease ||
           kind == OpKind::kForget;
  }
  bool may_get_large_answer() const {
    return kind == OpKind::kRead || kind == OpKind::kReadAnywhere || kind == OpKind::kCheck ||
           kind == OpKind::kTxn;
  }
  // Nobody counts on the leader's answer.
  bool is_for_anybody() const { return kind == OpKind::kReadAnywhere || kind == OpKind::kQuestion; }
  // May have to wait in a queue of the cell, and be cancelled there.
  bool may_queue() const { return kind == OpKind::kAcquire || kind == OpKind::kConvert; }

  // Null: the op has another context, or none.
  template <class Context>
  Context* find() {
    return std::get_if<Context>(&context);
  }
  bool is_given_up() const { return std::holds_alternative<GivenUp>(context); }
  bool is_wanted() const { return !is_given_up() || std::get<GivenUp>(context).is_wanted; }

  PageSizer* sizer() const {  // null: the op is not a watch's request for a page
    const auto* events = std::get_if<EventsRequest>(&request);
    return events != nullptr ? events->sizer.get() : nullptr;
  }

  // Of mutations.
  locks::Command& command() { return std::get<locks::Command>(request); }
  template <class Body>
  Body& body() {
    return std::get<Body>(command().body);
  }
  template <class Body>
  const Body& body() const {
    return std::get<Body>(std::get<locks::Command>(request).body);
  }
  bool fits(const locks::Granted& granted) const {  // it has a token for each lock of this op
    return granted.tokens.size() ==
           (kind == OpKind::kAcquire ? body<locks::Acquire>().locks.size() : 1);
  }
  uint64_t number() const {  // 0: none yet
    return is_mutation() ? std::get<locks::Command>(request).op.number : 0;
  }
};

}  // namespace holdfast::client
