// Router: the list of nodes, their connections, hints, and the watch on a silent leader.
#include "bindings/cpp/src/core/router.h"

#include <algorithm>
#include <span>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/kinship.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

namespace {

struct Complaint {
  std::string addresses;  // "a:1, b:1"; empty if the cause names its own subject
  std::string cause;
};

// Endpoints that fail in the same way share one complaint.
void add_connection_error(std::vector<Complaint>& complaints, const std::string& address,
                          std::string error) {
  // The system's errors may begin with the address.
  const std::string prefix = address + ": ";
  if (error.starts_with(prefix)) error.erase(0, prefix.size());
  const auto same = std::ranges::find(complaints, error, &Complaint::cause);
  if (same == complaints.end()) {
    complaints.push_back({address, std::move(error)});
  } else {
    same->addresses += ", " + address;
  }
}

}  // namespace

Router::Router(const std::vector<std::string>& endpoints, base::Random& random, uint64_t named_cell)
    : named_cell_(named_cell), random_(random) {
  for (const std::string& address : endpoints) add_node(address);
  configured_ = nodes_.size();
}

// -- what is known --------------------------------------------------------------------------------

ConnectionId Router::leader() const {
  if (leader_ == kNoNode || nodes_[leader_].state != Node::State::kUp) return 0;
  const Node& node = nodes_[leader_];
  const bool is_shown = node.answered && node.cell.id == cell_.id;
  return is_shown || HF_MUTANT(hint_followed_unasked) ? node.connection : 0;
}

bool Router::is_own_cell(uint64_t cell) const {
  if (cell == 0) return false;
  const auto given = std::span(nodes_).first(configured_);
  return cell == cell_.id ||
         std::ranges::any_of(given, [cell](const Node& node) { return node.cell.id == cell; });
}

// A node without a cell may found a stray one while the connection lasts.
bool Router::is_barred(uint64_t cell) const {
  return has_named_cell() && !base::are_kin(base::CellId{cell}, base::CellId{named_cell_}) &&
         !HF_MUTANT(named_cell_unchecked);
}

bool Router::counts(uint32_t index) const {
  const Node& node = nodes_[index];
  if (!node.is_shown() || is_barred(node.cell.id)) return false;
  return was_given(index) || is_own_cell(node.cell.id) || HF_MUTANT(learnt_address_believed);
}

const Router::Node* Router::presumed_node() const {
  if (leader() != 0) return &nodes_[leader_];
  if (doubted_ == kNoNode) return nullptr;
  return kept_.contains(doubted_) ? &kept_.at(doubted_) : &nodes_[doubted_];
}

ConnectionId Router::presumed_leader() const {
  const Node* node = presumed_node();
  return node != nullptr ? node->connection : 0;
}

std::optional<uint32_t> Router::node_of(ConnectionId connection) const {
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    if (connection != 0 && nodes_[i].connection == connection) return i;
  }
  return std::nullopt;
}

std::string Router::complaint(Instant now) const {
  std::vector<Complaint> complaints;
  if (!objection_.empty()) complaints.push_back({"", objection_});
  for (const Node& node : nodes_) {
    if (node.claims_lead && !objection_.empty()) continue;
    // While a leader is known nobody asks the other nodes, so only their errors mean anything.
    if (leader() != 0 && node.connection != leader() && node.last_error.empty()) continue;
    if (!node.stranger.empty() && !node.is_shown()) {
      complaints.push_back({"", node.stranger});
    } else if (node.state == Node::State::kUp && node.answered &&
               node.owes_since() > now - kPingWait) {
      complaints.push_back({"", with_address(node.address, condition_of(node, now))});
    } else {
      add_connection_error(complaints, node.address, condition_of(node, now));
    }
  }
  std::string text;
  for (const auto& [addresses, cause] : complaints) {
    if (!text.empty()) text += "; ";
    text += addresses.empty() ? cause : with_cause(addresses, cause);
  }
  return text;
}

std::string Router::condition_of(const Node& node, Instant now) const {
  if (node.state != Node::State::kUp) {
    return node.last_error.empty() ? "not reached" : node.last_error;
  }
  // With TLS 1.3, each new connection is up for a moment before the node rejects a certificate.
  if (!node.answered && !node.was_silent && !node.earlier_error.empty()) {
    return "no answer since reconnecting after this error: " + node.earlier_error;
  }
  // Who has answered so far is asked again and again: the last answer may be on its way.
  const Duration patience = node.answered ? kPingWait : Duration{};
  if (node.owes_since() <= now - patience) return "no answer";
  if (node.connection == leader()) return "is the leader";
  if (node.names != kNoNode) return "names " + nodes_[node.names].address + " as the leader";
  return "knows no active leader";
}

std::optional<Failure> Router::refusal() const {
  if (leader_ != kNoNode) return std::nullopt;
  if (sees_two_cells_) return Failure{Code::unavailable, objection_};
  if (named_ != kNoNode && nodes_[named_].refusal) return nodes_[named_].refusal;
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

// A node that owes an answer may stand still. The one that was heard last is the least likely to.
ConnectionId Router::anybody() const {
  const Node* best = nullptr;
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    const Node& node = nodes_[i];
    if (!counts(i) || node.asked || sees_two_cells_) continue;
    if (node.cell.id != cell_.id && !node.is_eligible) continue;
    if (best == nullptr || node.patience.heard_at() > best->patience.heard_at()) best = &node;
  }
  return best != nullptr ? best->connection : 0;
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
  if (address.empty()) return kNoNode;
  if (nodes_.size() < kMaxNodes) {
    nodes_.push_back({address, is_displaced});
    return static_cast<uint32_t>(nodes_.size() - 1);
  }
  // In the course of years more nodes come and go than there is room for.
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    if (nodes_[i].keep || nodes_[i].connection != 0 || kept_.contains(i)) continue;
    nodes_[i] = {address, is_displaced};
    return i;
  }
  return kNoNode;
}

uint32_t Router::find(uint64_t id, const std::string& address, uint64_t cell) {
  // By id first: a node may be configured by another name than the one it advertises. But one that
  // isn't reached may have moved, and another cell's nodes bear the same ids.
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    const Node& node = nodes_[i];
    if (id == 0 || node.id != id) continue;
    if (cell != 0 && node.cell.id != 0 && node.cell.id != cell) continue;
    if (node.state == Node::State::kUp || address.empty()) return i;
  }
  const uint32_t there = add_node(address);
  const bool is_another = there != kNoNode && id != 0 && counts(there) && nodes_[there].id != id;
  return is_another ? add_node(address, /*is_displaced=*/true) : there;
}

// A member, or named as the leader: it is tried again and again until the members are told anew.
uint32_t Router::find_and_keep(uint64_t id, const std::string& address, uint64_t cell) {
  const uint32_t found = find(id, address, cell);
  if (found != kNoNode) nodes_[found].keep = true;
  return found;
}

void Router::learn_members() {
  members_known_ = true;
  if (cell_.members.empty() || cell_.config_version < config_version_) return;
  config_version_ = cell_.config_version;
  for (size_t i = configured_; i < nodes_.size(); ++i) nodes_[i].keep = false;
  for (const Member& member : cell_.members) find_and_keep(member.id, member.address, cell_.id);
}

void Router::connect(uint32_t index, Instant now, Effects& fx) {
  Node& node = nodes_[index];
  if (node.state == Node::State::kConnecting || node.state == Node::State::kUp) return;
  close_surplus_connects(index, fx);
  node.state = Node::State::kConnecting;
  node.connection = new_connection();
  node.patience.on_dialled(now);
  node.answered = node.is_trusted = node.is_mid_answer = false;
  node.seen_news = 0;
  // After a detour that failed, the address is tried again: it may be the member's by now.
  node.is_detour = node.is_displaced || (!node.stranger.empty() && !node.is_detour);
  fx.log(LogLevel::debug, "connecting to " + node.address);
  fx.connects.push_back(
      {node.connection, node.address, node.is_detour, 0, node.turn, node.was_silent});
}

void Router::fail(Node& node, const std::string& why, Instant now) {
  node.state = Node::State::kBackingOff;
  node.connection = 0;
  node.asked = node.claims_lead = node.was_silent = node.was_mute = false;
  node.wait_until = node.ping_at = kNever;
  node.names = kNoNode;
  node.is_absent = !node.answered;
  node.failed_at = now;
  node.last_error = node.earlier_error = why;
  note_failed_relays(node);
  node.refusal.reset();
  // Growing waits are for a cell that is gone altogether. While others answer, this one is as
  // likely to be the next leader as any.
  Duration cap = any_up() ? kMaxBackoffBesideLiving : kMaxBackoff;
  node.backoff = std::min(std::max(node.backoff * 2, kMinBackoff), cap);
  // Jitter: clients that lost the same node don't come back in step.
  uint64_t half = static_cast<uint64_t>(node.backoff.ns / 2);
  node.retry_at = now + Duration{node.backoff.ns / 2 + static_cast<int64_t>(random_.below(half))};
  const auto index = static_cast<uint32_t>(&node - nodes_.data());
  if (index == leader_ || (index == doubted_ && !kept_.contains(index))) lose_leader();
}

void Router::close_all(Effects& fx) {
  for (Node& node : nodes_) {
    if (node.connection != 0) fx.closes.push_back(node.connection);
    node.connection = 0;
    node.state = Node::State::kIdle;
    node.asked = false;
  }
  for (const auto& [index, kept] : std::exchange(kept_, {})) fx.closes.push_back(kept.connection);
  for (uint32_t i = 0; i < configured_; ++i) close_attempts(i, fx);
  lose_leader();
  seeking_ = false;
}

void Router::on_connected(ConnectionId connection, Instant now, Route route) {
  resume_attempt(connection);
  std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  Node& node = nodes_[*index];
  node.state = Node::State::kUp;
  node.relaying.route = route;
  node.backoff = {};
  node.last_error.clear();
  node.patience.on_heard(now);
  if (*index == leader_) monitor_.on_connected(now);
  const bool has_rival = kept_.contains(*index) || set_aside_.contains(*index);
  if (*index == leader_ || seeking_ || has_rival) questions_.push_back({*index});
}

void Router::on_disconnected(ConnectionId connection, const std::string& why, Instant now) {
  forget_attempt(connection);
  if (std::optional<uint32_t> index = node_of(connection)) fail(nodes_[*index], why, now);
}

void Router::on_turned_away(ConnectionId connection, const Failure& why, Instant now) {
  forget_attempt(connection);
  const std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  Node& node = nodes_[*index];
  // It may be a stray's word, and the name's next address the named cell's.
  if (has_named_cell() && ++node.turn % kQuickTurns != 0) return fail(node, why.message, now);
  node.backoff = kMaxBackoff;  // every attempt costs the node a handshake
  fail(node, why.message, now);
  node.refusal = Failure{why.code, node.address + ": " + why.message, why.detail};
}

// -- hints ----------------------------------------------------------------------------------------

void Router::on_not_leader(ConnectionId connection, const base::Error& error, Instant now,
                           Effects& fx) {
  if (connection != presumed_leader()) return;  // a late word of one that isn't believed any more
  const std::optional<uint32_t> before = node_of(connection);
  lose_leader();
  take_hint(number_in(error, "leaderId").value_or(0), detail_of(error, "leader").value_or(""), now,
            fx);
  if (leader_ == before) lose_leader();
  if (leader_ != kNoNode && leader() == 0) ask_leader();  // for its cell
}

void Router::take_hint(uint64_t id, const std::string& address, Instant now, Effects& fx) {
  if (hops_ >= kMaxHops || (id == 0 && address.empty())) return;
  uint32_t hinted = find_and_keep(id, address, cell_.id);
  if (hinted == kNoNode) return;
  ++hops_;
  connect(hinted, now, fx);
  allow_relay(hinted, now, fx);
  follow(hinted, now);
}

void Router::follow(uint32_t node, Instant now) {
  leader_ = node;
  doubted_ = kNoNode;
  members_known_ = false;
  seeking_ = false;
  monitor_.start(now);
}

void Router::lose_leader() {
  leader_ = doubted_ = kNoNode;
  monitor_.stop();
}

void Router::on_unavailable(ConnectionId connection) {
  if (connection == presumed_leader()) lose_leader();
}

// -- the watch on the leader ----------------------------------------------------------------------

void Router::on_sent(Duration patience, Instant now) {
  monitor_.on_sent(patience, leader() != 0, now);
}

void Router::on_answer(ConnectionId connection, Duration took, Instant now) {
  const std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  nodes_[*index].patience.on_answer(took, now);
  nodes_[*index].is_mid_answer = false;
  if (connection != leader()) return;
  monitor_.on_heard(now);
  hops_ = 0;
  if (!members_known_) ask_leader();
}

void Router::on_progress(ConnectionId connection, Instant now) {
  const std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  Node& node = nodes_[*index];
  node.patience.on_heard(now);
  node.is_mid_answer = node.state == Node::State::kUp;
  if (connection == leader()) monitor_.on_heard(now);
}

void Router::doubt_leader() {
  if (leader() == 0) return;
  ask_leader();
  const uint32_t silent = leader_;
  lose_leader();
  doubted_ = silent;
}

void Router::on_config(uint64_t version) {
  if (HF_MUTANT(new_members_unheard)) return;
  if (leader() != 0 && version > config_version_) ask_leader();
}

void Router::ask_leader() {
  const bool asked =
      nodes_[leader_].asked || std::ranges::count(questions_, leader_, &Question::node) > 0;
  if (!asked) questions_.push_back({leader_});
}

// How long a hint is believed whose node hasn't shown its cell yet.
Instant Router::hint_until() const {
  if (leader_ == kNoNode || leader() != 0) return kNever;
  const Node& node = nodes_[leader_];
  if (node.state == Node::State::kConnecting) return node.patience.heard_at() + kConnectTimeout;
  return monitor_.heard_at() + kPatience;
}

void Router::on_timer(const Load& load, Instant now, Effects& fx) {
  if (monitor_.is_ping_overdue(now)) doubt_leader();
  if (hint_until() <= now) lose_leader();
  if (leader() != 0 && monitor_.on_timer(load, nodes_[leader_].patience.round_trip(), now)) {
    ask_leader();
  }
  if (next_round() <= now) round(now, fx);
}

Instant Router::next_timer() const {
  return std::min(
      {monitor_.next_timer(), hint_until(), next_round(), seeking_ ? choose_again_at_ : kNever});
}

void Router::check_invariants() const {
  HF_ASSERT(leader_ == kNoNode || (leader_ < nodes_.size() && !seeking_));
  HF_ASSERT(doubted_ == kNoNode || (leader_ == kNoNode && presumed_leader() != 0));
  for (const Node& node : nodes_) {
    const bool is_up = node.state == Node::State::kUp;
    HF_ASSERT((node.connection != 0) == (is_up || node.state == Node::State::kConnecting));
    HF_ASSERT(is_up || !node.asked);
  }
}

}  // namespace holdfast::client
