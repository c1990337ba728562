// CoreState: the parts of one Core, and the beginning and the end of every op.
//
// Each part owns its state. A handler passes one event to the parts, and does what they return.
// Among the handlers, calls go one way:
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
  base::Instant now;  // of the present event

  Router router{options.endpoints, random, options.named_cell};  // which node of our cell leads
  Surveys surveys{router};                                       // the status of all members
  Lifeline lifeline{router};                          // the way of renewals past bulk (G11)
  Sessions sessions;                                  // renewals and local deadlines (G4)
  Calls calls;                                        // the ops under way, and their timers
  Numbers numbers;                                    // exactly once (G7)
  Outbox outbox{calls, numbers, router, lifeline};    // what is sent when; room at the cell
  Agents agents{random};                              // the numbers of agents and holders
  Waits waits{calls, outbox, agents, options.crowd};  // acquires that are kept back
  Holds holds{agents};                                // whether a grant is still held (G4)
  Causes causes{router};                              // explanations of errors and losses
  uint64_t reported_leader = 0;  // the node that the log last named as the leader

  struct Stop {
    base::Instant until = base::kNever;  // kNever: the core isn't shutting down
    bool said_goodbye = false;
    bool is_over = false;
  } stop;

  base::Instant timeout() const { return now + options.request_timeout; }  // of an ordinary call
  // Appends each endpoint and its error to the message of a call that has run out of time.
  std::string with_outage(const std::string& message) const;
  // The session, if it lives. Otherwise this completes the call with lease_lost.
  Session* living(SessionId id, Ref ref, Effects& fx);

  // The op keeps its session known, also after the session has ended. Session 0: none.
  Op& make(OpKind kind, Ref ref, SessionId session, base::Instant deadline);
  // Makes an op and queues it. `body` is that of a command, or a request.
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
  void finish(Op& op, Effects& fx);                     // forgets an op that has no caller
  void conclude(Op& op, Outcome outcome, Effects& fx);  // complete() and finish()
  Op* cancel_of(Op& op);  // the kCancelWait that is under way for this op, or null
  Op* first_of(Op& op);   // the kAcquire that goes ahead with this opening, or null

  void check_invariants();
};

// Answers the caller, if the op still has one. The op goes on without it.
void complete(Op& op, Outcome outcome, Effects& fx);
// The core sees such an op through, also without a caller, and also if it couldn't be sent yet: a
// program doesn't give a lock back twice.
bool is_owed(const Op& op);

}  // namespace holdfast::client
