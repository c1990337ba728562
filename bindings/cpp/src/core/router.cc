// Router: connections, rounds of asking, hints, and the watch on a silent leader.
#include "bindings/cpp/src/core/router.h"

#include <algorithm>
#include <span>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

namespace {

uint64_t number_of(std::string_view text) {
  uint64_t value = 0;
  for (char digit : text) {
    if (digit < '0' || digit > '9') return 0;
    value = value * 10 + static_cast<uint64_t>(digit - '0');
  }
  return value;
}

}  // namespace

std::string cell_text(uint64_t cell) {
  std::string text(16, '0');
  for (size_t i = 16; i-- > 0; cell >>= 4) text[i] = "0123456789abcdef"[cell & 15];
  return text;
}

Router::Router(const std::vector<std::string>& endpoints, base::Random& random) : random_(random) {
  for (const std::string& address : endpoints) add_node(address);
  configured_ = nodes_.size();
}

// -- what is known --------------------------------------------------------------------------------

ConnectionId Router::leader() const {
  if (leader_ == kNone || nodes_[leader_].state != Node::State::kUp) return 0;
  const Node& node = nodes_[leader_];
  const bool is_shown = node.answered && node.cell == cell_;
  return is_shown || HF_MUTANT(hint_followed_unasked) ? node.connection : 0;
}

bool Router::is_own_cell(uint64_t cell) const {
  if (cell == 0) return false;
  const auto given = std::span(nodes_).first(configured_);
  return cell == cell_ || std::ranges::find(given, cell, &Node::cell) != given.end();
}

bool Router::counts(uint32_t index) const {
  const Node& node = nodes_[index];
  if (node.state != Node::State::kUp || !node.answered) return false;
  return was_given(index) || is_own_cell(node.cell) || HF_MUTANT(learnt_address_believed);
}

const std::string& Router::leader_address() const {
  static const std::string kNobody;
  return leader_ == kNone ? kNobody : nodes_[leader_].address;
}

std::optional<uint32_t> Router::node_of(ConnectionId connection) const {
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    if (connection != 0 && nodes_[i].connection == connection) return i;
  }
  return std::nullopt;
}

std::string Router::complaint(Instant now) const {
  std::string text;
  for (const Node& node : nodes_) {
    if (!text.empty()) text += "; ";
    if (!node.stranger.empty() && node.state != Node::State::kUp) {
      text += node.stranger;
      continue;
    }
    // What the system said may begin with the address.
    if (!node.last_error.starts_with(node.address)) text += node.address + ": ";
    if (node.state == Node::State::kUp) {
      // Who has answered so far is asked again and again: the last answer may be on its way.
      const Duration patience = node.answered ? kPingWait : Duration{};
      const bool is_silent = node.asked && now - node.asked_at >= patience;
      text += is_silent ? "no answer" : "knows no active leader";
    } else {
      text += node.last_error.empty() ? "not reached" : node.last_error;
    }
  }
  return text;
}

std::optional<Failure> Router::refusal() const {
  if (leader_ != kNone) return std::nullopt;
  if (named_ != kNone && nodes_[named_].refusal) return nodes_[named_].refusal;
  std::optional<Failure> first;
  for (size_t i = 0; i < nodes_.size(); ++i) {
    const Node& node = nodes_[i];
    if (node.refusal) {
      if (!first) first = node.refusal;
    } else if (node.state == Node::State::kUp || (i < configured_ && node.last_error.empty())) {
      return std::nullopt;  // it lets us in, or may yet
    }
  }
  return first;
}

ConnectionId Router::anybody() const {
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    // A node that owes an answer may stand still.
    if (counts(i) && !nodes_[i].asked) return nodes_[i].connection;
  }
  return 0;
}

bool Router::any_up() const {
  return std::any_of(nodes_.begin(), nodes_.end(),
                     [](const Node& node) { return node.state == Node::State::kUp; });
}

// -- nodes ----------------------------------------------------------------------------------------

uint32_t Router::add_node(const std::string& address, bool is_displaced) {
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    if (nodes_[i].address == address && nodes_[i].is_displaced == is_displaced) return i;
  }
  if (address.empty()) return kNone;
  if (nodes_.size() < kMaxNodes) {
    nodes_.push_back({address, is_displaced});
    return static_cast<uint32_t>(nodes_.size() - 1);
  }
  // In the course of years more nodes come and go than there is room for.
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    if (nodes_[i].keep || nodes_[i].connection != 0) continue;
    nodes_[i] = {address, is_displaced};
    return i;
  }
  return kNone;
}

uint32_t Router::find(uint64_t id, const std::string& address, uint64_t cell) {
  // By id first: a node may be configured by another name than the one it advertises. But one that
  // isn't reached may have moved, and another cell's nodes bear the same ids.
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    const Node& node = nodes_[i];
    if (id == 0 || node.id != id) continue;
    if (cell != 0 && node.cell != 0 && node.cell != cell) continue;
    if (node.state == Node::State::kUp || address.empty()) return i;
  }
  const uint32_t there = add_node(address);
  const bool is_another = there != kNone && id != 0 && counts(there) && nodes_[there].id != id;
  return is_another ? add_node(address, /*is_displaced=*/true) : there;
}

// A member, or named as the leader: it is tried again and again until the members are told anew.
uint32_t Router::find_and_keep(uint64_t id, const std::string& address, uint64_t cell) {
  const uint32_t found = find(id, address, cell);
  if (found != kNone) nodes_[found].keep = true;
  return found;
}

void Router::learn_members(const StatusResponse& status) {
  members_known_ = true;
  if (status.members.empty() || status.config_version < config_version_) return;
  config_version_ = status.config_version;
  for (size_t i = configured_; i < nodes_.size(); ++i) nodes_[i].keep = false;
  for (const Member& member : status.members) {
    find_and_keep(member.id, member.address, status.cell);
  }
}

void Router::connect(uint32_t index, Instant now, Effects& fx) {
  Node& node = nodes_[index];
  if (node.state == Node::State::kConnecting || node.state == Node::State::kUp) return;
  node.state = Node::State::kConnecting;
  node.connection = ++last_connection_;
  node.since = now;
  node.asked = node.answered = false;
  // After a detour that failed, the address is tried again: it may be the member's by now.
  node.is_detour = node.is_displaced || (!node.stranger.empty() && !node.is_detour);
  fx.connects.push_back({node.connection, node.address, node.is_detour});
}

void Router::fail(Node& node, const std::string& why, Instant now) {
  node.state = Node::State::kBackingOff;
  node.connection = 0;
  node.asked = false;
  node.last_error = why;
  node.refusal.reset();
  // Growing waits are for a cell that is gone altogether. While others answer, this one is as
  // likely to be the next leader as any.
  Duration cap = any_up() ? kMaxBackoffBesideLiving : kMaxBackoff;
  node.backoff = std::min(std::max(node.backoff * 2, kMinBackoff), cap);
  // Jitter: clients that lost the same node don't come back in step.
  uint64_t half = static_cast<uint64_t>(node.backoff.ns / 2);
  node.retry_at = now + Duration{node.backoff.ns / 2 + static_cast<int64_t>(random_.below(half))};
  if (leader_ != kNone && &nodes_[leader_] == &node) lose_leader();
}

void Router::drop_silent(Node& node, const std::string& why, Instant now, Effects& fx) {
  fx.closes.push_back(node.connection);
  fail(node, why, now);
}

void Router::close_all(Effects& fx) {
  for (Node& node : nodes_) {
    if (node.connection != 0) fx.closes.push_back(node.connection);
    node.connection = 0;
    node.state = Node::State::kIdle;
    node.asked = false;
  }
  lose_leader();
  seeking_ = false;
}

// -- seeking --------------------------------------------------------------------------------------

void Router::seek(Instant now, Effects& fx) {
  if (leader_ != kNone || seeking_) return;
  seeking_ = true;
  slack_ = {};
  // A node that names itself active and yet refuses must not be asked without a pause.
  next_round_ = last_round_.ns == 0 ? now : std::max(now, last_round_ + kMinRound);
  if (next_round_ <= now) round(now, fx);
}

void Router::round(Instant now, Effects& fx) {
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    Node& node = nodes_[i];
    if (!node.keep && node.connection == 0) continue;
    switch (node.state) {
      case Node::State::kIdle: connect(i, now, fx); break;
      case Node::State::kBackingOff:
        if (node.retry_at <= now) connect(i, now, fx);
        break;
      case Node::State::kConnecting:
        if (deadline(node.since, kConnectTimeout) <= now) {
          drop_silent(node, "connecting timed out", now, fx);
        }
        break;
      case Node::State::kUp:
        if (!node.asked) {
          questions_.push_back(i);
        } else if (deadline(node.asked_at, kDeadConnection) <= now) {
          drop_silent(node, "does not answer", now, fx);
        }
        break;
    }
  }
  last_round_ = now;
  auto span = static_cast<uint64_t>((kMaxRound - kMinRound).ns);
  next_round_ = now + slack_ + kMinRound + Duration{static_cast<int64_t>(random_.below(span))};
}

// The quickest answer tells the distance. Neither a delay below a round nor a single one is a
// crowd.
void Router::note_delay(Node& node, Instant now) {
  const Duration took = now - node.asked_at;
  node.quickest = std::min(node.quickest.value_or(took), took);
  const Duration newest = std::max(took - *node.quickest - kMaxRound, Duration{});
  const Duration delay = std::min(newest, std::exchange(node.delay, newest));
  const bool is_lease_short = patience_ < kPatience;
  slack_ = std::min(delay * kSlackPerDelay, is_lease_short ? patience_ : kMaxSlack);
}

Instant Router::deadline(Instant since, Duration limit) const {
  const Duration spare = needed_by_ == kNever ? Duration{} : (needed_by_ - since) / kSpareParts;
  return since + std::max(limit + slack_ * kPatiencePerSlack, std::min(spare, kMaxSpare));
}

void Router::on_connected(ConnectionId connection, Instant now) {
  std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  Node& node = nodes_[*index];
  node.state = Node::State::kUp;
  node.backoff = {};
  node.last_error.clear();
  if (*index == leader_) last_heard_ = now;
  if (*index == leader_ || seeking_) questions_.push_back(*index);
}

void Router::on_disconnected(ConnectionId connection, const std::string& why, Instant now) {
  if (std::optional<uint32_t> index = node_of(connection)) fail(nodes_[*index], why, now);
}

void Router::on_turned_away(ConnectionId connection, const Failure& why, Instant now) {
  const std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  Node& node = nodes_[*index];
  node.backoff = kMaxBackoff;  // every attempt costs the node a handshake
  fail(node, why.message, now);
  node.refusal = Failure{why.code, node.address + ": " + why.message, why.detail};
}

void Router::on_asked(uint32_t node, Instant now) {
  if (!nodes_[node].asked) nodes_[node].asked_at = now;
  nodes_[node].asked = true;
}

// Notes who answered. False: nothing that this node says is believed.
bool Router::admit(uint32_t index, const StatusResponse& status, Instant now, Effects& fx) {
  Node& node = nodes_[index];
  const bool counted = counts(index);
  if (was_given(index) && status.cell != node.cell) {
    for (Node& each : nodes_) each.stranger.clear();  // they may be of this cell
  }
  node.asked = false;
  node.answered = true;
  node.refusal.reset();
  node.id = status.node.id;
  node.cell = status.cell;
  if (counts(index)) {
    if (!counted) fx.trusted.push_back(node.connection);
    if (!node.is_detour) node.stranger.clear();
    return true;
  }
  if (index == leader_) lose_leader();
  if (status.cell == 0) return false;  // it is founded or joins, and shows its cell later
  node.id = node.cell = 0;
  if (!node.stranger.empty()) node.backoff = kMaxBackoff;  // spare the other cell
  const std::string there = " (" + cell_text(status.cell) + ") answers at " + node.address;
  node.stranger = given_cell_ != 0
                      ? "another cell" + there + " from here"
                      : "a cell" + there + ", and no given node knows its own cell yet";
  drop_silent(node, node.stranger, now, fx);
  return false;
}

bool Router::on_status(uint32_t index, const StatusResponse& status, const Load& load, Instant now,
                       Effects& fx) {
  if (nodes_[index].asked && seeking_) note_delay(nodes_[index], now);
  if (!admit(index, status, now, fx)) return true;
  named_ = kNone;
  bool other_cell = status.active && cell_ != 0 && status.cell != cell_;
  // One that belongs elsewhere is no reason to leave a leader; nor the cell, if it merely has the
  // address of a former member, and nobody whom we were given belongs there too.
  if (index < configured_ && status.cell != 0) given_cell_ = status.cell;
  bool believed = status.cell == given_cell_ && (leader_ == kNone || index == leader_);
  if (other_cell && !believed) {
    if (index == leader_) lose_leader();
    return true;
  }
  // Another cell's ballots have nothing to do with the old one's.
  bool newest = status.ballot >= best_ballot_ || (other_cell && !HF_MUTANT(old_cells_ballots));
  if (status.active && newest) {
    if (other_cell) config_version_ = 0;
    cell_ = status.cell;
    best_ballot_ = status.ballot;
    if (index != leader_) follow(index, now);
    learn_members(status);
    ping_until_ = kNever;
    patience_ = kPatience;
    sent_since_check_ = false;
    check_at_ = now + (load.ordinary ? kPatience * 2 : kQueuedPatience);
    return !other_cell;
  }
  // Ballots of active leaders only grow: one that was stopped, wakes, and still thinks that it
  // leads is not believed.
  if (index == leader_) lose_leader();
  if (seeking_ && status.leader != 0 && status.leader != status.node.id) {
    uint32_t hinted = find_and_keep(status.leader, status.leader_address, status.cell);
    if (hinted == kNone) return true;
    named_ = hinted;
    // Older nodes can't pass calls on to a moved member, but it may have another's address.
    for (size_t i = 0; nodes_[hinted].is_displaced && i < status.members.size(); ++i) {
      find_and_keep(/*id=*/0, status.members[i].address, status.cell);
    }
    // The named one says for itself whether it leads. Its address may be new, or have been
    // refused a moment ago.
    Node& named = nodes_[hinted];
    if (named.state == Node::State::kIdle) connect(hinted, now, fx);
    if (named.state == Node::State::kUp && named.asked &&
        deadline(named.asked_at, kDeafToLeader) <= now) {
      drop_silent(named, "does not answer", now, fx);
    }
  }
  return true;
}

void Router::on_not_leader(ConnectionId connection, const base::Error& error, Instant now,
                           Effects& fx) {
  if (connection != leader()) return;  // a late word of one that isn't believed any more
  uint32_t before = leader_;
  lose_leader();
  take_hint(number_of(detail_of(error, "leaderId").value_or("")),
            detail_of(error, "leader").value_or(""), now, fx);
  if (leader_ == before) lose_leader();
  if (leader_ != kNone && leader() == 0) ask_leader();  // for its cell
}

void Router::take_hint(uint64_t id, const std::string& address, Instant now, Effects& fx) {
  if (hops_ >= kMaxHops || (id == 0 && address.empty())) return;
  uint32_t hinted = find_and_keep(id, address, cell_);
  if (hinted == kNone) return;
  ++hops_;
  if (nodes_[hinted].state != Node::State::kUp) connect(hinted, now, fx);
  follow(hinted, now);
}

void Router::follow(uint32_t node, Instant now) {
  leader_ = node;
  members_known_ = false;
  seeking_ = false;
  last_heard_ = now;
  check_at_ = kNever;
  ping_until_ = kNever;
}

void Router::lose_leader() {
  leader_ = kNone;
  check_at_ = kNever;
  ping_until_ = kNever;
}

void Router::on_unavailable(ConnectionId connection) {
  if (connection == leader()) lose_leader();
}

// -- the watch on the leader ----------------------------------------------------------------------

void Router::on_sent(Duration patience, Instant now) {
  patience_ = std::min(patience_, patience);
  check_at_ = std::min(check_at_, now + patience);
  sent_since_check_ = true;
}

void Router::on_heard(ConnectionId connection, Instant now) {
  if (connection != leader()) return;
  last_heard_ = now;
  hops_ = 0;
  if (!members_known_) ask_leader();
}

void Router::on_config(uint64_t version) {
  if (HF_MUTANT(new_members_unheard)) return;
  if (leader() != 0 && version > config_version_) ask_leader();
}

void Router::ask_leader() {
  const bool asked = nodes_[leader_].asked || std::ranges::count(questions_, leader_) > 0;
  if (!asked) questions_.push_back(leader_);
}

void Router::check_leader(const Load& load, Instant now) {
  if (!load.ordinary && (!load.queued || HF_MUTANT(silence_of_queue_unnoticed))) {
    check_at_ = kNever;
    patience_ = kPatience;
    return;
  }
  Duration patience = load.ordinary || sent_since_check_ ? patience_ : kQueuedPatience;
  if (last_heard_ + patience > now) {
    check_at_ = last_heard_ + patience;
    return;
  }
  ask_leader();
  ping_until_ = now + std::max(kMinPingWait, std::min(kPingWait, patience / 2));
  check_at_ = kNever;
}

// How long a hint is believed whose node hasn't shown its cell yet.
Instant Router::hint_until() const {
  if (leader_ == kNone || leader() != 0) return kNever;
  const Node& node = nodes_[leader_];
  if (node.state == Node::State::kConnecting) return node.since + kConnectTimeout;
  return last_heard_ + kPatience;
}

void Router::on_timer(const Load& load, Instant now, Effects& fx) {
  // Its connection stays, and what lies with it stays there until another one leads.
  if (std::min(ping_until_, hint_until()) <= now) lose_leader();
  if (leader() != 0 && check_at_ <= now) check_leader(load, now);
  if (seeking_ && next_round_ <= now) round(now, fx);
}

Instant Router::next_timer() const {
  return std::min({check_at_, ping_until_, hint_until(), seeking_ ? next_round_ : kNever});
}

void Router::check_invariants() const {
  HF_ASSERT(leader_ == kNone || (leader_ < nodes_.size() && !seeking_));
  for (const Node& node : nodes_) {
    const bool is_up = node.state == Node::State::kUp;
    HF_ASSERT((node.connection != 0) == (is_up || node.state == Node::State::kConnecting));
    HF_ASSERT(is_up || !node.asked);
  }
}

}  // namespace holdfast::client
