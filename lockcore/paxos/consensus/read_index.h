// Read index: linearizable reads on a node that doesn't lead (section 6.4 of Ongaro's
// dissertation).
//
// The node asks the leader which slot it must apply before it answers. The leader waits for a
// confirm round that began after the question arrived (P8). Then it names its chosen_upto: no
// client has been told anything beyond that slot. For the same reason, the leader's own reads wait
// until it has applied all that it knew to be chosen when they arrived (node/clients.cc). A reader
// on another node may have seen those slots already.
//
// One question serves all reads that were waiting when it was sent, and only one question is under
// way. A later read waits for the next question, because the leader's answer may be older than it.
#pragma once

#include <cstdint>
#include <vector>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// The side of a follower or a learner.
class ReadIndexClient {
 public:
  explicit ReadIndexClient(const Options& options)
      : heartbeat_(options.heartbeat), process_(options.process_nonce) {}

  // The number of the question that a read must wait for.
  uint64_t want();
  uint64_t answered() const { return answered_; }  // the newest number with an answer
  base::Slot slot() const { return slot_; }        // that answer

  // Call these two only while the node follows a leader.
  void finish_turn(base::NodeId leader, base::Instant now, Effects& fx);
  base::Instant next_tick() const { return asked_ > answered_ ? ask_again_at_ : base::kNever; }
  // False: the reply answers no open question, and was ignored.
  bool on_reply(base::NodeId from, const ReadIndexReply& message);

 private:
  base::Duration heartbeat_;
  uint64_t process_;
  uint64_t answered_ = 0, asked_ = 0, wanted_ = 0;  // answered_ <= asked_ <= wanted_
  base::Slot slot_;
  base::NodeId asked_of_;
  base::Instant ask_again_at_ = base::kNever;
};

// The leader's side. One object serves one ballot.
class ReadIndexServer {
 public:
  struct Question {
    base::NodeId peer;
    ReadIndexQuery query;
    base::Confirm needed;
  };

  // The peer's open question covers this one: the round that it waits for began late enough.
  bool is_repeated(base::NodeId from, const ReadIndexQuery& query) const;
  // The question waits until the round `needed` is confirmed. It replaces the peer's older one.
  void add(base::NodeId from, const ReadIndexQuery& query, base::Confirm needed);
  // Removes and returns the questions that may be answered now.
  std::vector<Question> take_confirmed(base::Confirm confirmed);

 private:
  std::vector<Question> questions_;  // at most one per peer
};

}  // namespace holdfast::paxos
