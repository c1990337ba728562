// Oracle over messages and answers: who may ask to lead (P7), and who may say "I lead" (P8).
//
// It knows the true time of everything. A renewal or a read is answered rightly if a quorum took a
// message of the leader's ballot, with no higher promise, after the request had arrived: it finds
// out from messages which echo answers which message, and doesn't look at counters drawn.
#pragma once

#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "lockcore/base/time.h"
#include "lockcore/paxos/message.h"
#include "tests/sim/checkers/log_checker.h"
#include "tests/sim/options.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class LeaderChecker {
 public:
  LeaderChecker(World& world, const LogChecker& log, const Options& options)
      : world_(world), log_(log), options_(options) {}

  void on_started(base::NodeId node);
  void on_said(base::NodeId node, const paxos::Message& message);
  // `to` has taken the message; this is how it stands now.
  struct Taken {
    base::Ballot promised;
    base::NodeId follows;
    base::Ballot ballot;  // in which that one leads
    base::Instant own_clock;
  };
  void on_taken(base::NodeId to, base::NodeId from, const paxos::Message& message,
                const Taken& after);
  void on_leads_over_narrow_links();  // somebody begins to
  // The node could lead, and probes on after the leader of `ballot` has handed over to it.
  void on_handover_ignored(base::NodeId node, const base::Ballot& ballot);
  void on_link_lost(base::NodeId node, base::NodeId peer);
  // The node hands a membership change to its disk. Whoever leads must not decide on one whose
  // voters wouldn't be a majority that answers: it would be the cell's last (P9).
  void on_change_written(base::NodeId node, const base::Entry& change, base::Instant own_clock);
  // The node has applied a membership change: if it led, it may go on in a ballot of its own.
  // What it had applied before: a single voter leads without a word to anybody.
  void on_reconfigured(base::NodeId node, base::Slot before);
  // The leader of `ballot` answered a renewal or a linearizable read that arrived at `asked_at`.
  void on_confirmed_answer(base::NodeId leader, base::Ballot ballot, int64_t asked_at);
  // A node answered a read that arrived at `asked_at`, leading in `ballot` or by a leader's word.
  void on_answer_here(base::NodeId node, base::Ballot ballot, int64_t asked_at);
  // At a turn's end. The node would tell a reader that its state is so old.
  enum class Leads : uint8_t { kNo, kWithOthers, kAlone };
  void on_age(base::NodeId node, uint64_t age_ms, base::Instant own_clock, Leads leads);
  // True time at which this leader last heard that a quorum goes on following it; 0: it never did.
  int64_t quorum_word_at(base::NodeId leader) const;

 private:
  struct Heard {
    base::NodeId leader;
    base::Instant at;  // by its own clock
  };
  // True time of a quorum's newest word for this leader in this ballot; 0: none yet.
  int64_t quorum_heard_at(base::NodeId leader, base::Ballot ballot) const;
  const base::Config& config_of(const base::Ballot& ballot) const;
  base::Duration election_of(base::NodeId node) const {
    return base::Duration::from_ms(options_.election_ms_of(node));
  }
  void check_promised(base::NodeId leader, const base::Ballot& ballot);
  void note_taken(base::NodeId node, const base::Ballot& ballot, base::Confirm confirm);
  // False: it is no answer to a message that this voter took in this ballot.
  bool note_echoed(base::NodeId to, base::NodeId from, const base::Ballot& ballot,
                   base::Confirm confirm);
  void note_quorum(base::NodeId leader, const base::Ballot& ballot, base::Instant own_clock);

  World& world_;
  const LogChecker& log_;
  const Options& options_;
  int64_t narrow_leaders_ = 0;
  std::map<base::NodeId, std::pair<base::Ballot, NodeSet>> probes_;  // who said yes
  std::map<base::NodeId, Heard> heard_;
  // When a node last took a leader's word, or led and had a quorum's. By its own clock.
  struct Word {
    base::Instant at;
    Leads leads = Leads::kNo;  // as of its last turn
  };
  std::map<base::NodeId, Word> words_;
  // What a leader last learned of its quorum: that it followed at this true time, or since.
  struct QuorumWord {
    base::Ballot ballot;
    int64_t followed_at = 0;
    int64_t came_at = 0;
    base::Instant own_clock;  // then
  };
  std::map<base::NodeId, QuorumWord> quorum_words_;
  // The ballot in which a node last spoke as leader, and the highest of a leader that it has heard.
  std::map<base::NodeId, base::Ballot> leads_, followed_;
  std::map<base::NodeId, base::Ballot> obeyed_;  // the highest in which it has named a leader
  // Who may ask for promises without a probe (P7), by leave given in this ballot.
  std::map<base::NodeId, base::Ballot> leave_;
  std::map<base::Ballot, base::Slot> from_;   // phase 1 asked from there: whose quorum counts (P9)
  std::map<base::Ballot, NodeSet> promised_;  // who has said so, to the end
  // How many probes of this ballot came when this node heard nobody lead, and aren't answered yes.
  std::map<std::pair<base::NodeId, base::Ballot>, uint32_t> may_say_yes_;
  // When a voter took the message of this ballot and counter, and the newest such moment that the
  // leader was told of.
  using Taking = std::pair<base::Confirm, int64_t>;
  std::map<std::pair<base::NodeId, base::Ballot>, std::vector<Taking>> taken_at_;  // by counter
  std::map<std::tuple<base::NodeId, base::Ballot, base::NodeId>, int64_t> echoed_at_;
  // Read indexes, by node, the asking process, and the number: when it asked first; when a leader
  // took that question. And, by who asks, when it asked the newest one that it has the answer to.
  using Question = std::tuple<base::NodeId, uint64_t, uint64_t>;
  std::map<Question, int64_t> index_asked_at_;
  struct IndexTaken {
    int64_t at = 0;
    base::Slot applied;  // anywhere by then
  };
  std::map<Question, IndexTaken> index_taken_;
  std::map<base::NodeId, int64_t> index_known_;
  // When a leader last had a voter's word, by its own clock; and the changes that were decided.
  std::map<std::pair<base::NodeId, base::NodeId>, base::Instant> answered_at_;
  std::set<std::string> changes_;
};

}  // namespace holdfast::sim
