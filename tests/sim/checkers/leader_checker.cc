#include "tests/sim/checkers/leader_checker.h"

#include <algorithm>
#include <array>
#include <functional>
#include <vector>

namespace holdfast::sim {
namespace {

constexpr base::Duration kAgeRounding = base::Duration::from_ms(1);  // ages are told in whole ms

}  // namespace

void LeaderChecker::on_started(base::NodeId node) {
  probes_.erase(node);
  heard_.erase(node);
  leads_.erase(node);
  followed_.erase(node);
  obeyed_.erase(node);
  leave_.erase(node);
  words_.erase(node);
  quorum_words_.erase(node);
}

void LeaderChecker::on_age(base::NodeId node, uint64_t age_ms, base::Instant own_clock,
                           Leads leads) {
  if (leads == Leads::kNo && !words_.contains(node)) return;  // it can't know
  Word& word = words_[node];
  const Leads led = std::exchange(word.leads, leads);
  const auto age = base::Duration::from_ms(static_cast<int64_t>(age_ms));
  const auto has = [&](Leads how) { return leads == how || led == how; };
  if (has(Leads::kWithOthers)) word.at = std::max(word.at, quorum_words_[node].own_clock);
  // A single voter follows itself, without a word to anybody.
  if (has(Leads::kAlone)) word.at = std::max(word.at, own_clock - age + kAgeRounding);
  base::Duration least = own_clock - word.at;
  // Some of what it heard told it nothing new, which it knows best.
  if (has(Leads::kWithOthers) && age > std::max(least, base::Duration{})) {
    word.at = own_clock - age + kAgeRounding;
    least = age - kAgeRounding;
  }
  // A leader notices late that nobody follows it any more.
  if (leads == Leads::kWithOthers && age == base::Duration{} && least <= election_of(node)) return;
  const base::Duration most = least + election_of(node) * 3;
  if (age >= least && age <= most) return;
  world_.fail(name(node) + " says that its state is " + std::to_string(age_ms) +
              " ms old; a leader's word came " + std::to_string(least.ms_ceil()) + " ms ago");
}

void LeaderChecker::on_leads_over_narrow_links() {
  if (++narrow_leaders_ <= options_.most_leaders || options_.most_leaders == 0) return;
  world_.fail("one leader follows the other, although the links are only slow");
}

void LeaderChecker::on_handover_ignored(base::NodeId node, const base::Ballot& ballot) {
  if (obeyed_[node] != ballot) return;
  world_.fail(name(node) + " ignores its leader's handover, and so nothing is written (P7)");
}

void LeaderChecker::on_link_lost(base::NodeId node, base::NodeId peer) {
  const auto heard = heard_.find(node);
  if (heard != heard_.end() && heard->second.leader == peer) heard_.erase(heard);
}

void LeaderChecker::on_reconfigured(base::NodeId node, base::Slot before) {
  const auto leads = leads_.find(node);
  if (leads != leads_.end()) {
    // Another leader may have given it leave for a newer ballot meanwhile (seed 500325).
    leave_[node] = std::max(leave_[node], leads->second);
    return;
  }
  NodeSet alone;
  alone.insert(node);
  if (is_quorum(log_.config_of(before.next()), alone)) leave_[node] = followed_[node];
}

void LeaderChecker::on_change_written(base::NodeId node, const base::Entry& change,
                                      base::Instant own_clock) {
  // What was proposed before, by whomever, was decided then.
  if (!changes_.insert(*change.value).second || change.ballot.node != node) return;
  const std::optional<base::Config> config = config_in(change);
  if (!config || voters_of(*config) == voters_of(log_.config_of(change.slot))) return;
  NodeSet alive;
  alive.insert(node);
  for (const base::Member& member : config->members) {
    const auto answered = answered_at_.find({node, member.id});
    if (answered == answered_at_.end()) continue;
    if (own_clock - answered->second < election_of(node)) alive.insert(member.id);
  }
  if (is_quorum(*config, alive)) return;
  world_.fail(name(node) + " lets the cell have voters of whom no majority answers it (P9)");
}

// P9: that of the first slot which its leader didn't know chosen. A single voter asks nobody; it
// may have decided by itself, in this ballot, that it is no longer alone.
const base::Config& LeaderChecker::config_of(const base::Ballot& ballot) const {
  const auto from = from_.find(ballot);
  if (from != from_.end()) return log_.config_of(from->second);
  NodeSet alone;
  alone.insert(ballot.node);
  return is_quorum(log_.config_before(), alone) ? log_.config_before() : log_.config();
}

void LeaderChecker::on_said(base::NodeId node, const paxos::Message& message) {
  if (const auto* probe = std::get_if<paxos::Probe>(&message)) {
    heard_.erase(node);  // its own patience is at an end
    leads_.erase(node);
    auto& [ballot, yes] = probes_[node];
    if (ballot != probe->ballot) yes.clear();
    ballot = probe->ballot;
  } else if (const auto* promise = std::get_if<paxos::Promise>(&message)) {
    heard_.erase(node);  // somebody else deserves patience now
    leads_.erase(node);
    if (!promise->next) promised_[promise->ballot].insert(node);
    // One that waited for a slow disk may be older than the leave.
    if (leave_.contains(node) && leave_[node] < promise->ballot) leave_.erase(node);
    followed_[node] = std::max(followed_[node], promise->ballot);
  } else if (const auto* prepare = std::get_if<paxos::Prepare>(&message)) {
    from_.try_emplace(prepare->ballot, prepare->from);
    auto yes = probes_[node].second;
    yes.insert(node);
    // Leave is for one ballot, in which it may ask again and again.
    const bool has_leave = leave_.contains(node) || leads_[node] == prepare->ballot;
    leave_.erase(node);
    leads_[node] = prepare->ballot;
    if (!has_leave && !is_quorum(config_of(prepare->ballot), yes)) {
      world_.fail(name(node) + " asks for promises although no quorum would give them (P7)");
    }
  } else if (const auto* beat = std::get_if<paxos::Heartbeat>(&message)) {
    leads_[node] = beat->ballot;
    check_promised(node, beat->ballot);
  } else if (const auto* accept = std::get_if<paxos::Accept>(&message)) {
    check_promised(node, accept->ballot);
  } else if (const auto* question = std::get_if<paxos::ReadIndexQuery>(&message)) {
    index_asked_at_.try_emplace({node, question->process, question->number}, world_.now());
  } else if (const auto* index = std::get_if<paxos::ReadIndexReply>(&message)) {
    const IndexTaken& taken = index_taken_[{node, index->process, index->number}];
    log_.check_read(node, index->slot, taken.applied);
    if (quorum_heard_at(node, index->ballot) < taken.at) {
      world_.fail(name(node) +
                  " named a slot to read from although no quorum had heard it lead since it was "
                  "asked (P8)");
    }
  } else if (const auto* reply = std::get_if<paxos::ProbeReply>(&message); reply && reply->yes) {
    if (may_say_yes_[{node, reply->ballot}]-- == 0) {
      world_.fail(name(node) + " would promise another ballot although it hears a leader (P7)");
    }
  }
}

void LeaderChecker::check_promised(base::NodeId leader, const base::Ballot& ballot) {
  if (!from_.contains(ballot)) return;  // a single voter asks nobody
  NodeSet promised = promised_[ballot];
  promised.insert(leader);
  if (is_quorum(config_of(ballot), promised)) return;
  world_.fail(name(leader) + " leads in a ballot that no quorum has promised (P3)");
}

// The first time counts.
void LeaderChecker::note_taken(base::NodeId node, const base::Ballot& ballot,
                               base::Confirm confirm) {
  std::vector<Taking>& taken = taken_at_[{node, ballot}];
  auto place = taken.end();
  while (place != taken.begin() && std::prev(place)->first > confirm) --place;
  if (place != taken.begin() && std::prev(place)->first == confirm) return;
  taken.insert(place, {confirm, world_.now()});
}

bool LeaderChecker::note_echoed(base::NodeId to, base::NodeId from, const base::Ballot& ballot,
                                base::Confirm confirm) {
  const auto taken = taken_at_.find({from, ballot});
  if (taken == taken_at_.end()) return false;
  const auto taking = std::ranges::lower_bound(taken->second, confirm, {}, &Taking::first);
  // Else its promise was higher.
  if (taking == taken->second.end() || taking->first != confirm) return false;
  int64_t& newest = echoed_at_[{to, ballot, from}];
  newest = std::max(newest, taking->second);
  return true;
}

void LeaderChecker::note_quorum(base::NodeId leader, const base::Ballot& ballot,
                                base::Instant own_clock) {
  const int64_t followed_at = quorum_heard_at(leader, ballot);
  QuorumWord& known = quorum_words_[leader];
  const bool is_newer = ballot > known.ballot && followed_at != 0;
  if (!is_newer && (ballot != known.ballot || followed_at < known.followed_at)) return;
  known = {ballot, followed_at, world_.now(), own_clock};
}

int64_t LeaderChecker::quorum_word_at(base::NodeId leader) const {
  const auto word = quorum_words_.find(leader);
  return word == quorum_words_.end() ? 0 : word->second.came_at;
}

void LeaderChecker::on_taken(base::NodeId to, base::NodeId from, const paxos::Message& message,
                             const Taken& after) {
  const auto leads = [&](const base::Ballot& ballot, base::Confirm confirm) {
    if (after.promised <= ballot) note_taken(to, ballot, confirm);
    // A late word of the ballot in which it led before is none of the present one.
    if (after.follows == from && after.ballot == ballot) {
      heard_[to] = {from, after.own_clock};
      words_[to] = {after.own_clock};
      obeyed_[to] = std::max(obeyed_[to], ballot);
    }
    followed_[to] = std::max(followed_[to], ballot);
  };
  const auto echoes = [&](const base::Ballot& ballot, base::Confirm confirm) {
    if (note_echoed(to, from, ballot, confirm)) note_quorum(to, ballot, after.own_clock);
  };
  if (const auto* accept = std::get_if<paxos::Accept>(&message)) {
    leads(accept->ballot, accept->confirm);
  } else if (const auto* heartbeat = std::get_if<paxos::Heartbeat>(&message)) {
    leads(heartbeat->ballot, heartbeat->confirm);
  } else if (const auto* leave = std::get_if<paxos::TakeOver>(&message)) {
    // That of an older ballot than one that it has heard of is void.
    if (leave->ballot >= followed_[to]) leave_[to] = leave->ballot;
  } else if (const auto* accepted = std::get_if<paxos::Accepted>(&message)) {
    echoes(accepted->ballot, accepted->confirm);
    answered_at_[{to, from}] = after.own_clock;
  } else if (const auto* alive = std::get_if<paxos::HeartbeatReply>(&message)) {
    echoes(alive->ballot, alive->confirm);
    answered_at_[{to, from}] = after.own_clock;
    if (alive->mends && alive->ballot == after.ballot) answered_at_.erase({to, from});  // no vote
  } else if (const auto* question = std::get_if<paxos::ReadIndexQuery>(&message)) {
    index_taken_.try_emplace({to, question->process, question->number},
                             IndexTaken{world_.now(), log_.applied_anywhere()});
  } else if (const auto* index = std::get_if<paxos::ReadIndexReply>(&message)) {
    const auto asked = index_asked_at_.find({to, index->process, index->number});
    if (asked != index_asked_at_.end()) {
      index_known_[to] = std::max(index_known_[to], asked->second);
    }
  } else if (const auto* probe = std::get_if<paxos::Probe>(&message)) {
    // What it says is decided now; what else it takes in this turn comes later.
    const auto heard = heard_.find(to);
    const bool hears = heard != heard_.end() && after.follows == heard->second.leader &&
                       after.own_clock - heard->second.at < election_of(to);
    if (!hears) ++may_say_yes_[{to, probe->ballot}];
  } else if (const auto* reply = std::get_if<paxos::ProbeReply>(&message)) {
    auto& [ballot, yes] = probes_[to];
    if (reply->yes && ballot == reply->ballot) yes.insert(from);
    if (after.follows != to) return;
    // A dormant leader has resumed (P14). It may be deposed before on_age() next sees it lead.
    leads_[to] = after.ballot;
    const bool had_quorum = words_.contains(to) && quorum_words_[to].ballot == after.ballot;
    if (had_quorum) words_[to].leads = Leads::kWithOthers;
  }
}

int64_t LeaderChecker::quorum_heard_at(base::NodeId leader, base::Ballot ballot) const {
  const base::Config& config = config_of(ballot);
  const auto is_voter = [&config](base::NodeId node) {
    const base::Member* member = config.find(node);
    return member != nullptr && member->voter;
  };
  const size_t quorum = config.voters() / 2 + 1;
  std::array<int64_t, base::kMaxMembers + 1> times;
  size_t words = 0;
  for (auto it = echoed_at_.lower_bound({leader, ballot, base::NodeId{}}); it != echoed_at_.end();
       ++it) {
    const auto& [to, in, from] = it->first;
    if (to != leader || in != ballot) break;
    if (is_voter(from)) times[words++] = it->second;
  }
  if (is_voter(leader)) times[words++] = world_.now();  // its own word
  if (words < quorum) return 0;
  std::sort(times.begin(), times.begin() + words, std::greater<>());
  return times[quorum - 1];
}

void LeaderChecker::on_confirmed_answer(base::NodeId leader, base::Ballot ballot,
                                        int64_t asked_at) {
  if (quorum_heard_at(leader, ballot) >= asked_at) return;
  world_.fail(name(leader) +
              " answered a renewal or a read although no quorum had heard it lead since it was "
              "asked (P8)");
}

void LeaderChecker::on_answer_here(base::NodeId node, base::Ballot ballot, int64_t asked_at) {
  if (index_known_[node] >= asked_at || quorum_heard_at(node, ballot) >= asked_at) return;
  world_.fail(name(node) +
              " answered a read although no leader had been asked since it came (2.8)");
}

}  // namespace holdfast::sim
