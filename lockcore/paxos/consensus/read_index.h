// Read index: linearizable reads on a node that doesn't lead (section 6.4 of Ongaro's
// dissertation).
//
// The node asks the leader which slot it must apply before it serves the read. The leader waits for
// a confirm round that began after the query arrived (P8), and replies with its chosen_upto: no
// client has seen anything beyond that slot. Likewise, the leader's own reads wait until it has
// applied every slot that it knew to be chosen when they arrived (node/clients.cc), because a
// reader on another node may have seen those slots already.
//
// A query serves all reads that were waiting when it was sent. A later read waits for the next
// query, because the leader may have replied before that read began. The next query is sent when
// the reply arrives or after two heartbeats, so a slow network has several in flight.
#pragma once

#include <cstdint>
#include <vector>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// The follower's or learner's side of the read index protocol.
class ReadIndexClient {
 public:
  explicit ReadIndexClient(const Options& options)
      : heartbeat_(options.heartbeat), process_(options.process_nonce) {}

  // Returns the number of the query whose reply a new read must wait for.
  uint64_t want();
  uint64_t answered() const { return answered_; }  // the newest query that has a reply
  base::Slot slot() const { return slot_; }        // the slot to apply for that query

  // Call finish_turn() and next_tick() only while the node follows a leader.
  void finish_turn(base::NodeId leader, base::Instant now, Effects& fx);
  base::Instant next_tick() const { return asked_ > answered_ ? ask_again_at_ : base::kNever; }
  // Returns false, and ignores the reply, if it matches no outstanding query.
  bool on_reply(base::NodeId from, const ReadIndexReply& message);

 private:
  base::Duration heartbeat_;
  uint64_t process_;
  uint64_t answered_ = 0, asked_ = 0, wanted_ = 0;  // answered_ <= asked_ <= wanted_
  base::Slot slot_;
  base::NodeId asked_of_;
  base::Instant ask_again_at_ = base::kNever;
};

// The leader's side of the read index protocol. One object serves one ballot.
class ReadIndexServer {
 public:
  struct Question {
    base::NodeId peer;
    ReadIndexQuery query;
    base::Confirm needed;
  };

  // Whether a pending query of the peer covers `query`, so that no new round is needed.
  bool is_repeated(base::NodeId from, const ReadIndexQuery& query) const;
  // Holds the query until round `needed` is confirmed.
  void add(base::NodeId from, const ReadIndexQuery& query, base::Confirm needed);
  std::vector<Question> take_confirmed(base::Confirm confirmed);

 private:
  std::vector<Question> questions_;  // oldest first
};

}  // namespace holdfast::paxos
