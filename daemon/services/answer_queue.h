// Spreads the building of read responses, up to a megabyte each, over the turns of the event loop.
//
// Responses get kAnswerBudget of each turn, so heartbeats and renewals never wait long. Connections
// are served round-robin. Nothing is built for a cancelled call, or for a client that hasn't read
// its earlier responses. Delaying a read is safe, but an HTTP renewal ends with a read, so urgent
// lanes get the first half of the budget.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>

#include "lockcore/base/time.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {

constexpr auto kAnswerBudget = base::Duration::from_ms(2);
constexpr auto kUrgentBudget = base::Duration::from_ms(1);

class AnswerQueue {
 public:
  // Builds a response, and returns its size in bytes.
  using Build = std::function<size_t()>;
  // Keeps a response in the queue. Dropping the ticket cancels the response.
  using Ticket = std::shared_ptr<Build>;

  // The queued responses of one connection.
  struct Lane {
    std::shared_ptr<rpc::ConnectionHandle> connection;
    std::list<std::weak_ptr<Build>> waiting;
    uint64_t turn = 0;  // the turn to which built_bytes applies
    size_t built_bytes = 0;
    bool is_urgent = false;
  };
  static std::shared_ptr<Lane> urgent_lane(std::shared_ptr<rpc::ConnectionHandle> connection);

  // If nothing is queued and the limits allow, builds the response at once and returns no ticket.
  [[nodiscard]] Ticket add(const std::shared_ptr<Lane>& lane, Build build);
  // Builds queued responses, and returns true if it built any. `turn` counts the event loop's
  // polls. Until the first call, add() builds every response immediately.
  bool run(uint64_t turn);
  // True if responses are still queued after some were built in this turn.
  bool is_behind() const {
    return !(lanes_.empty() && urgent_.empty()) && spent_ > base::Duration{};
  }

 private:
  using Lanes = std::list<std::shared_ptr<Lane>>;

  bool serve(Lanes& lanes, base::Duration budget);
  bool has_room(Lane& lane) const;
  void build(Lane& lane, const Build& answer);

  Lanes lanes_, urgent_;  // lanes with queued responses, in round-robin order
  uint64_t turn_ = 0;
  base::Duration spent_;
};

}  // namespace holdfast::daemon
