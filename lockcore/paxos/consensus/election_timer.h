// ElectionTimer: decides when a node starts an election, and whether it still hears from a leader
// (P7). It is the replica's only source of randomness. Safety doesn't depend on it.
#pragma once

#include <cstdint>

#include "lockcore/base/random.h"
#include "lockcore/base/time.h"
#include "lockcore/paxos/members/peer.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class ElectionTimer {
 public:
  explicit ElectionTimer(const Options& options)
      : heartbeat_(options.heartbeat),
        election_(options.election),
        patience_(options.election),
        random_(options.random_seed) {}

  // At the deadline, a follower starts to probe (it asks whether a quorum would promise), and a
  // probing node or a candidate abandons its attempt and probes again.
  base::Instant deadline() const { return deadline_; }
  void set_deadline(base::Instant deadline) { deadline_ = deadline; }
  void postpone_to(base::Instant earliest);
  // Both functions forget the leader, and set a random deadline.
  void restart(base::Instant now);       // one to two election timeouts away
  void restart_soon(base::Instant now);  // a fraction of one timeout away

  // A message has arrived from the leader, or from a candidate that has this node's promise.
  void on_heard(const Peer& from, base::Instant now);
  base::NodeId heard_from() const { return heard_from_; }  // 0: none, or it was forgotten
  bool hears_leader(base::Instant now) const;
  void forget_leader() { heard_from_ = {}; }
  void on_leader_link_closed(base::Instant now);
  // Moves the deadline behind the latest one that another follower can have drawn for the lost
  // leader. Returns false, and does nothing, if that follower has had its time.
  bool wait_for_others(base::Instant now);
  void on_probe_sent(base::Instant now);

  // How long a candidate waits for the next reply. It doubles with each ballot that times out, and
  // is reset to an election timeout once a leader is found.
  base::Duration patience() const { return patience_; }
  void on_ballot_started(base::Instant now);
  void on_ballot_durable(base::Instant now);
  // Raises the patience to two round trips to a quorum, and postpones the deadline by as much.
  void allow_for(base::Duration round_trip);
  void on_ballot_timed_out();
  void on_outbid();  // call this after restart()
  void on_election_won(base::Instant now);
  void on_resumed(base::Instant now) { first_round_until_ = now + election_ * 2; }  // P14
  void on_leader_found();

  // A candidate that takes too long to fetch missing slots abandons its ballot, so that a voter
  // that has those slots can run. It does so only once until a leader is found, because that voter
  // may be unable to lead.
  void on_candidate_lags(base::Instant now);
  bool should_make_way(base::Instant now) const { return now >= make_way_at_; }
  void make_way(base::Instant now);

  // A large message is in transit on a slow link (members/slow_link.h), so don't treat the peers'
  // silence as a failure before `until`.
  void on_slow_link(base::Instant until) { slow_until_ = until; }
  // Extends the timeouts after a pause of this process. Returns false, and does nothing, if the
  // previous pause was too recent.
  bool forgive_pause(base::Instant now);
  // A leader doesn't step down before this time, even if no quorum responds.
  base::Instant patient_until() const;

 private:
  base::Duration jitter();
  base::Duration longest_short_wait() const { return election_ / 5; }
  base::Duration short_wait();
  void raise_patience(base::Duration wanted);

  base::Duration heartbeat_, election_, patience_;
  base::Random random_;
  base::Instant deadline_;
  base::NodeId heard_from_;
  base::Instant heard_until_;  // heard_from_ counts as alive until then
  base::Instant others_probe_by_;
  base::Instant ballot_started_at_;
  base::Duration ballot_write_;  // how long this node's last ballot took to become durable
  base::Instant first_round_until_;
  base::Instant slow_until_;
  base::Instant paused_until_;
  base::Instant make_way_at_ = base::kNever;
  bool has_made_way_ = false;
  uint32_t failed_probes_ = 0;  // since the last leader
};

}  // namespace holdfast::paxos
