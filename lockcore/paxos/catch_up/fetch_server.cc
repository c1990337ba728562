#include "lockcore/paxos/catch_up/fetch_server.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

// False: the reply is full. The first entry always fits.
bool FetchServer::append(FetchReply& reply, size_t& bytes, base::Entry entry) const {
  bytes += entry.bytes();
  if (bytes > message_bytes_ && !reply.entries.empty()) return false;
  reply.entries.push_back(std::move(entry));
  return true;
}

void FetchServer::on_fetch(base::NodeId from, const Fetch& message, const Log& log, Effects& fx) {
  if (!message.from || message.to < message.from || message.to.value >= kMaxCounter) return;
  // P11: a row that is only accepted is never sent, because the asker takes it for chosen.
  const base::Slot known = HF_MUTANT(mends_with_unchosen) ? log.last() : log.chosen_upto();
  FetchReply reply{message.from, log.first_retained(), known, {}};
  const base::Slot upto = std::min(message.to, known);
  if (message.from > upto || message.from < log.first_retained()) {
    return fx.send(from, std::move(reply));
  }
  if (message.from < log.first_in_memory()) {
    if (std::ranges::count(reads_, from, &Read::peer) != 0) return;  // the peer will ask again
    reads_.push_back({++last_id_, from, message.from});
    const base::Slot last = std::min(upto, base::Slot{log.first_in_memory().value - 1});
    fx.reads.push_back({last_id_, message.from, last, message_bytes_});
    return;
  }
  size_t bytes = 0;
  for (base::Slot slot = message.from; slot <= upto; slot = slot.next()) {
    const Row* row = log.find(slot);
    if (HF_MUTANT(mends_with_unchosen) && row == nullptr) break;
    HF_ASSERT(row != nullptr);
    HF_ASSERT(row->chosen || HF_MUTANT(mends_with_unchosen));
    if (!append(reply, bytes, row->entry)) break;
  }
  fx.send(from, std::move(reply));
}

void FetchServer::on_log_read(uint64_t id, std::vector<base::Entry> entries, const Log& log,
                              Effects& fx) {
  const auto place = std::ranges::find(reads_, id, &Read::id);
  if (place == reads_.end()) return;
  const Read read = *place;
  reads_.erase(place);
  FetchReply reply{read.from, log.first_retained(), log.chosen_upto(), {}};
  base::Slot expected = read.from;
  size_t bytes = 0;
  for (base::Entry& entry : entries) {
    // Every slot below the rows in memory is chosen and durable. So log.db has it, unless it was
    // trimmed while the read waited. A read stops at a damaged row (P11).
    if (entry.slot != expected) {
      HF_ASSERT(expected < log.first_retained());
      break;
    }
    HF_ASSERT(entry.slot < log.first_in_memory());
    if (!append(reply, bytes, std::move(entry))) break;
    expected = expected.next();
  }
  fx.send(read.peer, std::move(reply));
}

void FetchServer::on_peer_lost(base::NodeId peer) {
  std::erase_if(reads_, [peer](const Read& read) { return read.peer == peer; });
}

}  // namespace holdfast::paxos
