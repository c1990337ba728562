// Answers to reads, which may have a megabyte each, are built in turns.
//
// Between two looks at the sockets they get kAnswerBudget of the loop's time, so heartbeats and
// renewals never wait for long. Connections take turns, and nothing is built for one that hasn't
// taken its earlier answers, or for a call that was dropped. A read is no less true for being late.
// But a renewal over HTTP ends with a read, so urgent lanes get the first half of each turn.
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
  // Builds an answer, and says how many bytes it has.
  using Build = std::function<size_t()>;
  // The place of an answer in the queue. Dropping it gives the place up.
  using Ticket = std::shared_ptr<Build>;

  // The answers of one connection.
  struct Lane {
    std::shared_ptr<rpc::ConnectionHandle> connection;
    std::list<std::weak_ptr<Build>> waiting;
    uint64_t turn = 0;  // in which these bytes were built, which the connection hasn't got yet
    size_t built_bytes = 0;
    bool is_urgent = false;
  };
  static std::shared_ptr<Lane> urgent_lane(std::shared_ptr<rpc::ConnectionHandle> connection);

  // Builds it at once if there is room, and then gives no ticket.
  [[nodiscard]] Ticket add(const std::shared_ptr<Lane>& lane, Build build);
  // `turn` counts the looks at the sockets. Without calls of this there are no turns, and no
  // limits. True: something was built.
  bool run(uint64_t turn);
  // Answers wait for nothing but the next turn.
  bool is_behind() const {
    return !(lanes_.empty() && urgent_.empty()) && spent_ > base::Duration{};
  }

 private:
  using Lanes = std::list<std::shared_ptr<Lane>>;

  bool serve(Lanes& lanes, base::Duration budget);
  bool has_room(Lane& lane) const;
  void build(Lane& lane, const Build& answer);

  Lanes lanes_, urgent_;  // those with something waiting, the next one first
  uint64_t turn_ = 0;
  base::Duration spent_;
};

}  // namespace holdfast::daemon
