// CellSessions: the sessions behind Cell::lock(), one for each TTL, and the waits that need one.
//
// A wait begins the open of a session, which goes on until the program ends. The session stays open
// until it is lost or the cell is closed. Nothing here decides who holds a lock: a grant lives and
// dies with the session that got it. Everything runs on the engine's thread.
//
// A lost lease is closed once the program has released all of its grants. After an outage, its
// holds and waits would otherwise be in everybody's way for one more TTL. The core can't do that
// for any session (see leasing::lose), but these have no lock-delay, no minimum hold, and no secret
// that the program knows.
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
  // Gets either a session or a failure.
  using Then = std::function<void(const std::shared_ptr<SessionState>&, const client::Failure*)>;

  CellSessions(CellState& cell, base::Duration request_timeout)
      : cell_(cell), request_timeout_(request_timeout) {}

  // Calls `then` once: now, or when the session is open, or when the wait can't go on. `asks` is
  // the acquire that it will make.
  void provide(uint64_t ttl_ms, const std::shared_ptr<Wait>& wait, client::AcquireCall asks,
               Then then);
  bool cancel(const Wait& wait);  // false: it doesn't wait for a session
  // Count the grants that the program has. They ignore a session that the program has opened.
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
    // Weak, because a state keeps its cell alive. It is made anew from `opened`.
    std::weak_ptr<SessionState> state;
    bool is_opening = false;
    std::list<Parked> parked;  // the oldest first
    client::CallId ahead = 0;  // the acquire that went with the open
    bool is_used = false;      // a wait has got the session
  };
  struct Lease {
    base::LeaseId id;
    uint64_t cell = 0;  // in another cell, that id is somebody else's
    size_t users = 1;   // the session until it is lost, and each grant until it is released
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
  void cancel_if_unwanted(const Slot& slot);  // its open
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
