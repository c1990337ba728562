// Op: one operation on its way: a caller's, or one that the core started itself.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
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
  kSetValue,
  kSetTtl,
  kTxn,
  kCommand,  // any other whose answer is Done
  kForget,
  // The others may be sent as often as one likes.
  kRegister,
  kRenew,
  kRead,
  kReadAnywhere,  // for whichever node
  kCheck,         // asks whether holds were taken by force
  kQuestion,      // a status question of the router or a survey, for one certain node
  kAdopted,       // nothing is sent: until whoever had the lease can't believe in it any more
};

// Why an acquire or convert is being cancelled.
enum class GivingUp : uint8_t {
  kNo,
  kTimeout,    // its time is up
  kCancelled,  // the caller says so
  kRefused,  // a later copy was refused outside the log: what became of the first is to be settled
};

// A CallId and a RequestId are a growing number with the op's slot below it.
constexpr int kSlotBits = 24;
constexpr uint64_t kSlotMask = (1u << kSlotBits) - 1;

// A lease that is being taken over, from its answer on.
struct Adoption {
  locks::LeaseOpened lease;
  base::Instant usable_from;  // once its time left is known
};

struct Op {
  uint32_t slot = 0;
  bool used = false;

  OpKind kind = OpKind::kRead;
  Ref ref = 0;
  Request request;
  SessionId session = 0;  // 0: of no session
  // With a caller: when it wants an answer. Without: when nobody cares any more.
  base::Instant deadline = base::kNever;
  bool deadline_until_sent = false;  // the deadline falls away with the first sending

  // Sending.
  uint64_t order = 0;  // of creation: what has to be sent anew is sent in this order
  bool queued = false;
  base::Instant resend_at = base::kNever;  // after a refusal that may pass
  ConnectionId connection = 0;             // in flight there; 0: not in flight
  RequestId in_flight = 0;
  uint32_t attempts = 0;
  base::Instant first_sent;
  base::Instant last_sent;

  bool heard = false;  // the cell has applied the mutation, and so taken note of what it told

  // kAcquire, kConvert, kRead, kCancelWait, and a kRelease of a grant that came too late.
  bool wait = false;
  GivingUp giving_up = GivingUp::kNo;  // kRelease: of the acquire whose grant it gives back
  CallId gives_back_from = 0;          // kRelease: that acquire
  CallId partner = 0;                  // the waiting op's kCancelWait and the other way round
  Failure refusal;                     // of kRefused

  // kOpen: becomes a session. kClose: the time after which the lease is surely over.
  // kSetTtl: what the session counted on before.
  bool keep = false;
  base::Duration ttl;
  bool renew_by_hand = false;  // kOpen, and each step of an adoption

  // kRenew: the sessions, parallel to the leases of the request; empty: a lease of no session.
  std::vector<SessionId> sessions;

  // kRead, kRenew and kAdopted: a step of an adoption.
  std::unique_ptr<Adoption> adoption;

  std::shared_ptr<Hold> hold;  // kConvert
  std::vector<Doubt> doubts;   // kCheck

  // kQuestion.
  uint32_t node = 0;
  uint64_t survey = 0;  // 0: the router's

  CallId id() const { return (order << kSlotBits) | slot; }
  bool is_mutation() const { return kind <= OpKind::kForget; }
  bool takes() const { return kind == OpKind::kOpen || kind == OpKind::kAdopt || may_queue(); }
  // The cell lets these go beyond a client's limits, so that it gets out of them.
  bool gives_back() const {
    return kind == OpKind::kClose || kind == OpKind::kCancelWait || kind == OpKind::kRelease ||
           kind == OpKind::kForget;
  }
  // A shutdown doesn't wait for these.
  bool is_background() const {
    return kind == OpKind::kQuestion || kind == OpKind::kRenew || kind == OpKind::kCheck;
  }
  // Nobody counts on the leader's answer.
  bool is_for_anybody() const { return kind == OpKind::kReadAnywhere || kind == OpKind::kQuestion; }
  // May have to wait in a queue of the cell, and be cancelled there.
  bool may_queue() const { return kind == OpKind::kAcquire || kind == OpKind::kConvert; }

  // Of mutations.
  locks::Command& command() { return std::get<locks::Command>(request); }
  const locks::Command& command() const { return std::get<locks::Command>(request); }
  template <class Body>
  Body& body() {
    return std::get<Body>(command().body);
  }
  template <class Body>
  const Body& body() const {
    return std::get<Body>(command().body);
  }
  uint64_t number() const { return is_mutation() ? command().op.number : 0; }  // 0: none yet
  locks::Command& make_command() { return request.emplace<locks::Command>(); }

  // As new, but the vectors inside `request` and `sessions` may keep their memory.
  void reset() {
    Request kept = std::move(request);
    std::vector<SessionId> kept_sessions = std::move(sessions);
    *this = Op{};
    request = std::move(kept);
    sessions = std::move(kept_sessions);
    sessions.clear();
  }
};

}  // namespace holdfast::client
