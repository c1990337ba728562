// Causes: what the client has observed that can explain an error or a lost lease.
//
// Nothing here affects a decision. Causes records pauses of this process and the last error
// response, and combines them with the router's state into human-readable text.
#pragma once

#include <deque>
#include <map>
#include <string>

#include "bindings/cpp/src/core/router.h"
#include "bindings/cpp/src/core/sessions.h"

namespace holdfast::client {

// A timer delay shorter than this is normal scheduling latency, not a pause of the process.
constexpr base::Duration kShortestPause = base::Duration::from_ms(50);

std::string seconds_text(base::Duration duration);  // "9.8 s"

class Causes {
 public:
  explicit Causes(const Router& router) : router_(router) {}

  // The core's timer was due at `from`, but the next event came only at `until`.
  void on_pause(base::Instant from, base::Instant until);
  void on_slow_callback(base::Instant from, base::Instant until) { slow_callback_ = {from, until}; }
  // A node has responded with an error that no caller sees, because the core retries.
  void on_error(std::string address, std::string text, base::Instant now);
  void on_lost(SessionId session, std::string why);

  // Lists each endpoint and its error, for a call that has been failing since `since`.
  std::string of_outage(base::Instant since, base::Instant now) const;
  // Explains an overdue renewal: "no renewal succeeded for 9.8 s (...)".
  std::string of_late_renewal(const Session& session, base::Instant now) const;
  // Why the session was lost. Empty if it wasn't, or if kMaxLosses others have been lost since.
  std::string of_loss(SessionId session) const;

 private:
  static constexpr size_t kMaxPauses = 64;
  static constexpr size_t kMaxLosses = 10'000;
  struct Pause {
    base::Instant from;
    base::Instant until;
  };

  base::Duration paused_since(base::Instant since) const;

  const Router& router_;
  std::deque<Pause> pauses_;  // the oldest first
  Pause slow_callback_;       // the most recent slow callback, which also counts as a pause
  std::string last_error_;
  std::string last_error_address_;
  base::Instant last_error_at_;
  std::map<SessionId, std::string> losses_;
  std::deque<SessionId> loss_order_;  // the oldest first
};

}  // namespace holdfast::client
