// CoreState: the components of one Core, and the functions that create and finish every op.
//
// Each component owns its state. A handler passes an event to the components, and acts on their
// results. Handlers call each other only in this direction:
//
//   responses, deadlines, stopping -> sending, adopting, releasing -> acquiring, renewing
//   -> leasing -> reporting
#pragma once

#include <utility>

#include "bindings/cpp/src/core/causes.h"
#include "bindings/cpp/src/core/core.h"
#include "bindings/cpp/src/core/sessions.h"
#include "bindings/cpp/src/core/surveys.h"
#include "bindings/cpp/src/core/waits.h"

namespace holdfast::client {

struct CoreState {
  CoreState(Options given, uint64_t seed) : options(std::move(given)), random(seed) {}
  CoreState(const CoreState&) = delete;  // the parts refer to each other
  CoreState& operator=(const CoreState&) = delete;

  const Options options;
  base::Random random;
  base::Instant now;  // the time of the current event

  Router router{options.endpoints, random, options.named_cell};  // finds the cell's leader
  Surveys surveys{router};                                       // the status of all members
  Lifeline lifeline{router};                          // renewals during large transfers (G11)
  Sessions sessions;                                  // renewals and local deadlines (G4)
  Calls calls;                                        // the ops in progress, and their timers
  Numbers numbers;                                    // exactly-once execution (G7)
  Outbox outbox{calls, numbers, router, lifeline};    // send queues and flow control
  Agents agents{random};                              // agent numbers and holder IDs
  Waits waits{calls, outbox, agents, options.crowd};  // acquires that are held back
  Holds holds{agents};                                // whether a grant is still held (G4)
  Causes causes{router};                              // explanations of errors and losses
  uint64_t reported_leader = 0;  // the node that the log last named as the leader
  std::string register_refusal;  // the limit that keeps the pending kRegister from succeeding

  struct Stop {
    base::Instant until = base::kNever;  // kNever: the core isn't shutting down
    bool said_goodbye = false;
    bool is_over = false;
  } stop;

  base::Instant timeout() const { return now + options.request_timeout; }  // the default deadline
  // Appends each endpoint and its error to the message of a call that has timed out.
  std::string with_outage(const std::string& message) const;
  // Returns the session if it is alive. Otherwise fails the call with lease_lost, and returns null.
  Session* living(SessionId id, Ref ref, Effects& fx);

  // Creates an op. It retains its session, if that isn't 0, even after the session has ended.
  Op& make(OpKind kind, Ref ref, SessionId session, base::Instant deadline);
  // Creates an op and queues it. `body` is either a command's body or a request.
  template <class Body>
  Op& submit(OpKind kind, Ref ref, SessionId session, base::Instant deadline, Body body) {
    Op& op = make(kind, ref, session, deadline);
    if constexpr (std::is_convertible_v<Body, Request>) {
      op.request = std::move(body);
    } else {
      op.command().body = std::move(body);
    }
    outbox.submit(op);
    return op;
  }
  void finish(Op& op, Effects& fx);                     // removes an op that has no caller
  void conclude(Op& op, Outcome outcome, Effects& fx);  // complete() and finish()
  Op* cancel_of(Op& op);  // the pending kCancelWait for this op, or null
  Op* first_of(Op& op);   // the kAcquire that is pipelined with this open, or null

  void check_invariants();
};

// Returns the outcome to the op's caller, if it still has one. The op itself continues.
void complete(Op& op, Outcome outcome, Effects& fx);
// Whether the core must carry out the op even if its caller has gone and it is still unsent. This
// applies to the releases, closes and cancels that the program won't retry itself.
bool is_owed(const Op& op);

}  // namespace holdfast::client
