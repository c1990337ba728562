// CellSessions: the implicit sessions of Cell::lock(), one per TTL, and the waits that need one.
//
// The first wait starts opening a session, and that open can outlive the wait, until the program
// exits. A session stays open until it is lost or the cell is closed. Nothing here decides who
// holds a lock: a grant is lost with its session. Everything runs on the engine's thread.
//
// A lost lease is closed once the program has released all of its grants. Otherwise, after an
// outage, its holds and waits would block other clients for another TTL. Closing a lost lease is
// unsafe in general (see leasing::lose), but an implicit session has no lock-delay, no minimum
// hold, and no secret that the program could share.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>

#include "bindings/cpp/src/core/core.h"

namespace holdfast::detail {

class CellSessions {
 public:
  // A callback that receives either a session or a failure.
  using Then = std::function<void(const std::shared_ptr<SessionState>&, const client::Failure*)>;

  CellSessions(CellState& cell, base::Duration request_timeout)
      : cell_(cell), request_timeout_(request_timeout) {}

  // Calls `then` exactly once: immediately, when the session has opened, or when the wait fails.
  // `asks` is the acquire that `then` will make, which may be pipelined with the open.
  void provide(uint64_t ttl_ms, const std::shared_ptr<Wait>& wait, client::AcquireCall asks,
               Then then);
  bool cancel(const Wait& wait);  // returns false if `wait` isn't waiting for a session
  // retain() and let_go() count the program's grants in an implicit session, and ignore others.
  void retain(client::SessionId session);
  void let_go(client::SessionId session);

 private:
  struct Parked {
    std::shared_ptr<Wait> wait;
    client::AcquireCall asks;
    Then then;
    base::Instant since;
  };
  struct Slot {
    std::optional<client::Opened> opened;
    // Weak, because a SessionState keeps its cell alive. It is recreated from `opened` on demand.
    std::weak_ptr<SessionState> state;
    bool is_opening = false;
    std::list<Parked> parked;  // the oldest first
    client::CallId ahead = 0;  // the acquire that was pipelined with the open
    bool is_used = false;      // the session has been given to a wait
  };
  struct Lease {
    base::LeaseId id;
    uint64_t cell = 0;  // the lease's cell; elsewhere the same ID may be another client's lease
    size_t users = 1;   // one for the session until it is lost, plus one per unreleased grant
  };
  struct Place {
    Slot* slot = nullptr;  // null: the wait isn't parked
    std::list<Parked>::iterator parked;
  };

  Place find(const Wait& wait);
  std::shared_ptr<SessionState> living(Slot& slot);
  void watch(client::SessionId session, std::weak_ptr<SessionState> state);
  void close(const Lease& lease);
  void open(uint64_t ttl_ms);
  void on_opened(uint64_t ttl_ms, const client::Opened& opened);
  void on_failed(uint64_t ttl_ms, const client::Failure& failure);
  bool fail(const Wait& wait, const client::Failure& failure);
  void cancel_if_unwanted(const Slot& slot);  // cancels the slot's open if no wait needs it
  void on_exit();
  void fail_at(base::Instant at, const std::shared_ptr<Wait>& wait, const client::Failure& failure);
  void time_out_at(base::Instant at, const std::shared_ptr<Wait>& wait);

  CellState& cell_;
  const base::Duration request_timeout_;
  std::map<uint64_t, Slot> slots_;  // by TTL
  std::map<client::SessionId, Lease> leases_;
  bool has_opened_ = false;
};

}  // namespace holdfast::detail
