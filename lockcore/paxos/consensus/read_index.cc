#include "lockcore/paxos/consensus/read_index.h"

#include <algorithm>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

// A new read must not share a query that was already sent. The leader may have replied to that
// query, and then granted a lock. If the holder now read from this node, it could miss its grant.
uint64_t ReadIndexClient::want() {
  const bool joins =
      wanted_ > asked_ || (HF_MUTANT(read_joins_older_question) && asked_ > answered_);
  if (!joins) ++wanted_;
  return wanted_;
}

void ReadIndexClient::finish_turn(base::NodeId leader, base::Instant now, Effects& fx) {
  if (wanted_ == answered_) return;
  const bool is_under_way = asked_ > answered_ && asked_of_ == leader;
  if (is_under_way && now < ask_again_at_) return;
  asked_ = wanted_;
  asked_of_ = leader;
  ask_again_at_ = now + heartbeat_ * 2;
  fx.send(leader, ReadIndexQuery{process_, asked_});
}

bool ReadIndexClient::on_reply(base::NodeId from, const ReadIndexReply& message) {
  if (!is_ballot_of(from, message.ballot)) return false;
  if (message.slot.value >= kMaxCounter || message.process != process_) return false;
  if (message.number <= answered_ || message.number > asked_) return false;
  answered_ = message.number;
  slot_ = std::max(slot_, message.slot);
  return true;
}

bool ReadIndexServer::is_repeated(base::NodeId from, const ReadIndexQuery& query) const {
  return std::ranges::any_of(questions_, [&](const Question& known) {
    return known.peer == from && known.query.process == query.process &&
           known.query.number >= query.number;
  });
}

// A new query must not replace the peer's earlier ones. If a round takes longer than the interval
// between queries, none would ever be confirmed. The peer sends a dropped query again.
void ReadIndexServer::add(base::NodeId from, const ReadIndexQuery& query, base::Confirm needed) {
  const auto pending = static_cast<size_t>(std::ranges::count(questions_, from, &Question::peer));
  if (pending < base::kMaxReadIndexQueries) questions_.push_back({from, query, needed});
}

std::vector<ReadIndexServer::Question> ReadIndexServer::take_confirmed(base::Confirm confirmed) {
  std::vector<Question> ready;
  std::erase_if(questions_, [&](const Question& question) {
    if (question.needed <= confirmed) ready.push_back(question);
    return question.needed <= confirmed;
  });
  return ready;
}

}  // namespace holdfast::paxos
