// FetchServer: responds to a Fetch with chosen entries, from memory or from log.db.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class FetchServer {
 public:
  explicit FetchServer(const Options& options) : message_bytes_(options.message_bytes) {}

  void on_fetch(base::NodeId from, const Fetch& message, const Log& log, Effects& fx);
  void on_log_read(uint64_t id, std::vector<base::Entry> entries, const Log& log, Effects& fx);
  void on_peer_lost(base::NodeId peer);

 private:
  struct Read {
    uint64_t id = 0;
    base::NodeId peer;
    base::Slot from;
  };
  bool append(FetchReply& reply, size_t& bytes, base::Entry entry) const;

  size_t message_bytes_;
  std::vector<Read> reads_;  // in progress; at most one per peer
  uint64_t last_id_ = 0;
};

}  // namespace holdfast::paxos
