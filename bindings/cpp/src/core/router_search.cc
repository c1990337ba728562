// Router: the search for a leader: which nodes to connect to and query, and which to trust.
#include <algorithm>
#include <span>
#include <utility>

#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

// -- rounds ---------------------------------------------------------------------------------------

void Router::seek(Instant now, Effects& fx) {
  if (leader_ != kNoNode || seeking_) return;
  seeking_ = true;
  seeking_since_ = now;
  fx.log(LogLevel::debug, doubted_ == kNoNode ? "searching for the leader"
                                              : "searching for the leader, since " +
                                                    nodes_[doubted_].address + " does not respond");
  for (Node& node : nodes_) {
    node.names = kNoNode;
    // A long poll from an earlier search wouldn't return if the leader is unchanged, so ping.
    if (node.is_waiting() && node.seen_news != kSeenNoLeader) node.ping_at = now;
    if (node.seen_news != 0) node.seen_news = kSeenNoLeader;
  }
  close_relayed_by_doubted(now, fx);
  ping_relays(now);
  // Rate-limit the rounds, or a node that claims to lead but rejects calls would cause a busy loop.
  next_round_ = last_round_.ns == 0 ? now : std::max(now, last_round_ + kMinRound);
  if (next_round_ <= now) round(now, fx);
}

void Router::round(Instant now, Effects& fx) {
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    Node& node = nodes_[i];
    if (due_at(i) > now || std::ranges::count(questions_, i, &Question::node) > 0) continue;
    if (node.connection == 0) {
      connect(i, now, fx);
      node.relaying.waits_for_naming = expects_news();
    } else if (overdue_at(i) <= now) {
      on_overdue(i, now, fx);
    } else if (next_attempt_at(i) <= now) {
      set_attempt_aside(i);
    } else if (node.state == Node::State::kConnecting) {
      ask_relay(i, now, fx);
    } else if (node.seen_news == 0 || node.is_waiting() || node.ping_at <= now) {
      questions_.push_back({i});
    } else {
      questions_.push_back({i, {.wait_ms = kNewsWaitMs, .seen_news = node.seen_news}});
    }
  }
  last_round_ = now;
  auto span = static_cast<uint64_t>((kMaxRound - kMinRound).ns);
  next_round_ = now + kMinRound + Duration{static_cast<int64_t>(random_.below(span))};
}

// No round is scheduled until some node is due, so that the client's thread can sleep.
Instant Router::next_round() const {
  if (!seeking_) return kNever;
  Instant first = kNever;
  for (uint32_t i = 0; i < nodes_.size(); ++i) first = std::min(first, due_at(i));
  return std::max(first, next_round_);
}

// When the search must next connect to the node, query it, or time out its connection.
Instant Router::due_at(uint32_t index) const {
  const Node& node = nodes_[index];
  if (node.connection == 0) return node.keep ? redial_at(index) : kNever;
  if (node.state == Node::State::kConnecting) {
    return std::min({overdue_at(index), next_attempt_at(index), next_relay_at(index)});
  }
  if (node.asked) return std::min(overdue_at(index), next_attempt_at(index));
  return node.is_waiting() ? std::min(node.ping_at, overdue_at(index)) : seeking_since_;
}

Instant Router::redial_at(uint32_t index) const {
  const Node& node = nodes_[index];
  if (node.state == Node::State::kIdle) return seeking_since_;
  if (!node.is_absent || is_named(index) || !expects_news()) return node.retry_at;
  if (needs_.leases_end == kNever) return node.retry_at + kMaxQuietRedial;
  const Duration share = (needs_.leases_end - node.retry_at) / kQuietRedialParts;
  return node.retry_at + std::clamp(share, Duration{}, kMaxQuietRedial);
}

// Whether a connected node of the client's cell supports long polls, and so will report a leader.
bool Router::expects_news() const {
  return std::ranges::any_of(nodes_, [this](const Node& node) {
    return node.is_shown() && node.seen_news != 0 && cell_.id != 0 && node.cell.id == cell_.id;
  });
}

bool Router::is_named(uint32_t index) const {
  return std::ranges::find(nodes_, index, &Node::names) != nodes_.end();
}

// -- status requests and responses ----------------------------------------------------------------

void Router::on_asked(const Question& question, Instant now) {
  Node& node = nodes_[question.node];
  if (question.request.wait_ms != 0) {
    node.wait_until = now + Duration::from_ms(question.request.wait_ms);
  } else if (!std::exchange(node.asked, true)) {
    node.asked_at = now;
  }
}

// Records a node's status. Returns false if the node isn't known to be in an acceptable cell.
bool Router::admit(uint32_t index, const StatusResponse& status, Instant now, Effects& fx) {
  Node& node = nodes_[index];
  if (was_given(index) && status.cell != node.cell.id && !is_barred(status.cell)) {
    for (Node& each : nodes_) each.stranger.clear();  // the rejected nodes may be in this cell
  }
  node.answered = true;
  node.claims_lead = node.is_eligible = false;
  node.names = kNoNode;
  node.ping_at = kNever;
  node.refusal.reset();
  node.earlier_error.clear();
  node.id = status.node.id;
  node.seen_news = status.news;
  node.cell = {status.cell,           status.revision, status.ballot,
               status.config_version, status.members,  status.active || status.leader != 0,
               {status.cell_level}};
  node.ticket = {{status.ticket}, status.ticket_kept_until_ms};
  const auto given = std::span(nodes_).first(configured_);
  if (counts(index)) {
    // A node of an unrelated cell can't relay calls to the members of the client's cell.
    const bool is_stray = cell_.id != 0 && status.cell != cell_.id &&
                          std::ranges::any_of(given, [this](const Node& each) {
                            return each.is_shown() && each.cell.id == cell_.id;
                          });
    node.is_trusted |= !is_stray;
    node.failed_relays.clear();
    if (!node.is_detour) node.stranger.clear();
    return true;
  }
  if (index == leader_) lose_leader();
  const bool barred = is_barred(status.cell);
  if (status.cell == 0 && !barred)
    return false;  // the node is bootstrapping or joining, and will report its cell later
  node.id = 0;
  node.cell = {};
  const bool has_tried_enough = barred ? ++node.turn % kQuickTurns == 0 : !node.stranger.empty();
  if (has_tried_enough) node.backoff = kMaxBackoff;  // limits the load on the other cell
  const std::string id = status.cell != 0 ? cell_text(status.cell) : "not bootstrapped yet";
  const std::string there = " (" + id + ") answers at " + node.address;
  const bool knows_cell =
      cell_.id != 0 || std::ranges::any_of(given, [](const Node& it) { return it.cell.id != 0; });
  node.stranger =
      knows_cell ? "another cell" + there + " when contacted from this machine"
                 : "a cell" + there +
                       ", but no configured endpoint has reported a cell ID to compare it with";
  if (barred) {
    node.stranger = "a cell" + there + ", but the endpoints require cell " + cell_text(named_cell_);
    node.answered = false;  // marks the node as absent, so that CellChoice doesn't wait for it
  }
  fx.closes.push_back(node.connection);
  fx.log(LogLevel::debug, node.stranger);
  fail(node, node.stranger, now);
  return false;
}

void Router::on_status(const Question& question, const StatusResponse& status, const Load& load,
                       Instant now, Effects& fx) {
  const uint32_t index = question.node;
  Node& node = nodes_[index];
  Instant asked_at = node.asked_at;
  if (question.request.wait_ms != 0) {
    asked_at = std::exchange(node.wait_until, kNever) - Duration::from_ms(question.request.wait_ms);
  } else {
    node.asked = false;
  }
  if (index == doubted_ && !kept_.contains(index)) doubted_ = kNoNode;
  if (!admit(index, status, now, fx)) return;
  named_ = kNoNode;
  // The ballots of active leaders only increase. So ignore a former leader that resumes after a
  // pause and still believes that it leads.
  if (status.active && status.cell == cell_.id && status.ballot >= cell_.ballot) {
    if (!is_second_address(index, asked_at)) return accept_leader(index, load, now);
    node.seen_news = kSeenNoLeader;  // so that the next long poll returns at once
    return;
  }
  node.claims_lead = status.active && status.cell != cell_.id;
  if (index == leader_) lose_leader();
  if (seeking_ && status.leader != 0 && status.leader != status.node.id) {
    note_named(index, status, now, fx);
  }
}

// Whether the node is the current leader at a second address, which the client should ignore.
// Switching resends all calls, so it is done only if the new address responded faster. Otherwise
// late responses would move the calls back and forth.
bool Router::is_second_address(uint32_t index, Instant asked_at) const {
  const Node* present = presumed_node();
  const Node& node = nodes_[index];
  if (present == nullptr || present == &node) return false;
  if (present->id != node.id || node.cell.ballot != cell_.ballot) return false;
  return leader() != 0 || asked_at < present->asked_at;
}

// Records that node `by` has named a leader. Only that leader's own status is accepted as proof.
void Router::note_named(uint32_t by, const StatusResponse& status, Instant now, Effects& fx) {
  const uint32_t index = find_and_keep(status.leader, status.leader_address, status.cell);
  if (index == kNoNode) return;
  named_ = nodes_[by].names = index;
  // Older nodes can't relay to a member that has moved, but it may be at another member's address.
  for (size_t i = 0; nodes_[index].is_displaced && i < status.members.size(); ++i) {
    find_and_keep(/*id=*/0, status.members[i].address, status.cell);
  }
  Node& named = nodes_[index];
  if (named.state == Node::State::kIdle) connect(index, now, fx);
  // Schedule a ping: a pending long poll may mean a leader that isn't active yet, or a dead link.
  const Duration wait = named.patience.least_wait(silence(Silence::Of::kLeader, now));
  named.ping_at = std::min(named.ping_at, now + wait / 2);
}

void Router::accept_leader(uint32_t index, const Load& load, Instant now) {
  cell_ = nodes_[index].cell;
  if (index != leader_) follow(index, now);
  learn_members();
  monitor_.on_status(load, now);
}

// Runs only while no leader is known: a client never leaves its leader because another cell exists.
bool Router::choose_cell(bool has_leases, Duration call_timeout, const Load& load, Instant now) {
  objection_.clear();
  sees_two_cells_ = false;
  choose_again_at_ = kNever;
  if (leader_ != kNoNode) return false;
  const Instant since = seeking_ ? seeking_since_ : now;
  const CellChoice choice{nodes_, configured_, cell_, has_leases, since, call_timeout};
  uint32_t best = kNoNode;
  bool all_conflict = true;
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    Node& node = nodes_[i];
    if (!counts(i)) continue;
    CellChoice::Verdict verdict = choice.judge(node, now);
    node.is_eligible = verdict.objection.empty();
    all_conflict &= verdict.is_conflict || node.cell.id == 0;
    choose_again_at_ = std::min(choose_again_at_, verdict.until);
    if (objection_.empty()) objection_ = std::move(verdict.objection);
    if (!node.is_eligible || !node.claims_lead) continue;
    // Ignore the old cell's ballot, because it says nothing about the ballots of another cell.
    if (HF_MUTANT(old_cells_ballots) && node.cell.ballot < cell_.ballot) continue;
    if (best == kNoNode || node.cell.ballot > nodes_[best].cell.ballot) best = i;
  }
  sees_two_cells_ = cell_.id == 0 && all_conflict && !objection_.empty();
  if (best == kNoNode) return false;
  const bool leaves = cell_.id != 0;
  for (Node& node : nodes_) node.claims_lead = node.is_eligible = false;
  config_version_ = 0;
  accept_leader(best, load, now);
  return leaves;
}

}  // namespace holdfast::client
