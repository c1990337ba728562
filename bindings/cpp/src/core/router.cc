// Router: the list of nodes, their connections, hints, and the watch on a silent leader.
#include "bindings/cpp/src/core/router.h"

#include <algorithm>
#include <iterator>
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
  configured_ = endpoints_.size();
}

// -- what is known --------------------------------------------------------------------------------

ConnectionId Router::leader() const {
  if (!view_.is_following() || !endpoints_[view_.followed()].is_up()) return 0;
  const Endpoint& endpoint = endpoints_[view_.followed()];
  const bool is_shown = endpoint.is_identified() && endpoint.cell().id == cell_.id;
  return is_shown || HF_MUTANT(hint_followed_unasked) ? endpoint.connection() : 0;
}

bool Router::is_own_cell(uint64_t cell) const {
  const auto shows_it = [cell](const Endpoint& it) { return it.cell().id == cell; };
  const auto given = std::span(endpoints_).first(configured_);
  return cell != 0 && (cell == cell_.id || std::ranges::any_of(given, shows_it));
}

// A node without a cell may found a stray one while the connection lasts.
bool Router::is_barred(uint64_t cell) const {
  return has_named_cell() && !base::are_kin(base::CellId{cell}, base::CellId{named_cell_}) &&
         !HF_MUTANT(named_cell_unchecked);
}

bool Router::counts(uint32_t index) const {
  const uint64_t cell = endpoints_[index].cell().id;
  if (!endpoints_[index].is_identified() || is_barred(cell)) return false;
  return was_given(index) || is_own_cell(cell) || HF_MUTANT(learnt_address_believed);
}

const Connection* Router::presumed_connection() const {
  if (leader() != 0) return endpoints_[view_.followed()].current();
  if (!view_.is(View::kDoubted)) return nullptr;
  const Endpoint& doubted = endpoints_[view_.doubted()];
  return doubted.overdue() != nullptr ? doubted.overdue() : doubted.current();
}

const std::string& Router::presumed_address() const {
  return endpoints_[leader() != 0 ? view_.followed() : view_.doubted()].address;
}

ConnectionId Router::presumed_leader() const {
  const Connection* connection = presumed_connection();
  return connection != nullptr ? connection->id : 0;
}

std::optional<uint32_t> Router::locate(ConnectionId connection, Slot slot) const {
  for (uint32_t i = 0; i < endpoints_.size(); ++i) {
    if (endpoints_[i].slot_of(connection) == slot) return i;
  }
  return std::nullopt;
}

std::string Router::complaint(Instant now) const {
  std::vector<Complaint> complaints;
  if (!objection_.empty()) complaints.push_back({"", objection_});
  for (const Endpoint& endpoint : endpoints_) {
    const Endpoint::Failures& failures = endpoint.failures;
    if (endpoint.is_up() && endpoint.current()->claims_lead && !objection_.empty()) continue;
    // While a leader is known nobody asks the other nodes, so only their errors mean anything.
    if (leader() != 0 && endpoint.connection() != leader() && failures.last_error.empty()) continue;
    if (!failures.stranger.empty() && !endpoint.is_identified()) {
      complaints.push_back({"", failures.stranger});
    } else if (endpoint.is_identified() && endpoint.current()->owes_since() > now - kPingWait) {
      complaints.push_back({"", with_address(endpoint.address, condition_of(endpoint, now))});
    } else {
      add_connection_error(complaints, endpoint.address, condition_of(endpoint, now));
    }
  }
  std::string text;
  for (const auto& [addresses, cause] : complaints) {
    if (!text.empty()) text += "; ";
    text += addresses.empty() ? cause : with_cause(addresses, cause);
  }
  return text;
}

std::string Router::condition_of(const Endpoint& endpoint, Instant now) const {
  const Endpoint::Failures& failures = endpoint.failures;
  if (!endpoint.is_up()) return failures.last_error.empty() ? "not reached" : failures.last_error;
  // With TLS 1.3, each new connection is up for a moment before the node rejects a certificate.
  if (!endpoint.is_identified() && !failures.was_silent && !failures.earlier_error.empty()) {
    return "no answer since reconnecting after this error: " + failures.earlier_error;
  }
  // Who has answered so far is asked again and again: the last answer may be on its way.
  const Duration patience = endpoint.is_identified() ? kPingWait : Duration{};
  const Connection& current = *endpoint.current();
  if (current.owes_since() <= now - patience) return "no answer";
  if (current.id == leader()) return "is the leader";
  if (current.names == kNoNode) return "knows no active leader";
  return "names " + endpoints_[current.names].address + " as the leader";
}

std::optional<Failure> Router::refusal() const {
  if (view_.is_following()) return std::nullopt;
  if (sees_two_cells_) return Failure{Code::unavailable, objection_};
  if (named_ != kNoNode && endpoints_[named_].failures.refusal) {
    return endpoints_[named_].failures.refusal;
  }
  std::optional<Failure> first;
  for (size_t i = 0; i < endpoints_.size(); ++i) {
    const Endpoint::Failures& failures = endpoints_[i].failures;
    if (failures.refusal) {
      if (!first) first = failures.refusal;
    } else if (endpoints_[i].is_up() || (i < configured_ && failures.last_error.empty())) {
      return std::nullopt;  // it lets us in, or may yet
    }
  }
  return first;
}

// A node that owes an answer may stand still. The one that was heard last is the least likely to.
ConnectionId Router::anybody() const {
  const Connection* best = nullptr;
  for (uint32_t i = 0; i < endpoints_.size(); ++i) {
    const Connection* it = endpoints_[i].current();
    if (!counts(i) || it->asked || sees_two_cells_) continue;
    if (it->seen.cell.id != cell_.id && !it->is_eligible) continue;
    if (best == nullptr || it->seen.patience.heard_at() > best->seen.patience.heard_at()) best = it;
  }
  return best != nullptr ? best->id : 0;
}

// -- nodes ----------------------------------------------------------------------------------------

uint32_t Router::add_node(const std::string& address, bool is_displaced) {
  for (uint32_t i = 0; i < endpoints_.size(); ++i) {
    if (endpoints_[i].address == address && endpoints_[i].is_displaced == is_displaced) return i;
  }
  if (address.empty()) return kNoNode;
  if (endpoints_.size() < kMaxNodes) {
    endpoints_.emplace_back(address, is_displaced);
    return static_cast<uint32_t>(endpoints_.size() - 1);
  }
  // In the course of years more nodes come and go than there is room for.
  for (uint32_t i = 0; i < endpoints_.size(); ++i) {
    Endpoint& endpoint = endpoints_[i];
    if (endpoint.keep || endpoint.current() != nullptr || endpoint.overdue() != nullptr) continue;
    endpoint = {address, is_displaced};
    return i;
  }
  return kNoNode;
}

uint32_t Router::find(uint64_t id, const std::string& address, uint64_t cell) {
  // By id first: a node may be configured by another name than the one it advertises. But one that
  // isn't reached may have moved, and another cell's nodes bear the same ids.
  for (uint32_t i = 0; i < endpoints_.size(); ++i) {
    const Observed& seen = endpoints_[i].seen();
    if (id == 0 || seen.node_id != id) continue;
    if (cell != 0 && seen.cell.id != 0 && seen.cell.id != cell) continue;
    if (endpoints_[i].is_up() || address.empty()) return i;
  }
  const uint32_t there = add_node(address);
  const bool is_another =
      there != kNoNode && id != 0 && counts(there) && endpoints_[there].seen().node_id != id;
  return is_another ? add_node(address, /*is_displaced=*/true) : there;
}

// A member, or named as the leader: it is tried again and again until the members are told anew.
uint32_t Router::find_and_keep(uint64_t id, const std::string& address, uint64_t cell) {
  const uint32_t found = find(id, address, cell);
  if (found != kNoNode) endpoints_[found].keep = true;
  return found;
}

void Router::learn_members() {
  if (cell_.members.empty() || cell_.config_version < config_version_) return;
  config_version_ = cell_.config_version;
  for (size_t i = configured_; i < endpoints_.size(); ++i) endpoints_[i].keep = false;
  for (const Member& member : cell_.members) find_and_keep(member.id, member.address, cell_.id);
}

void Router::connect(uint32_t index, Instant now, Effects& fx) {
  if (endpoints_[index].connection() == 0) endpoints_[index].connect(new_connection(), now, fx);
}

void Router::fail(uint32_t index, const std::string& why, Instant now, bool kept) {
  Endpoint& endpoint = endpoints_[index];
  endpoint.fail(why, now, kept);
  // Growing waits are for a cell that is gone altogether. While others answer, this one is as
  // likely to be the next leader as any.
  const bool is_any_up = std::ranges::any_of(endpoints_, &Endpoint::is_up);
  Duration& backoff = endpoint.failures.backoff;
  backoff = std::clamp(backoff * 2, kMinBackoff, is_any_up ? kMaxBackoffBesideLiving : kMaxBackoff);
  // Jitter: clients that lost the same node don't come back in step.
  const auto jitter = static_cast<int64_t>(random_.below(static_cast<uint64_t>(backoff.ns / 2)));
  endpoint.failures.retry_at = now + Duration{backoff.ns / 2 + jitter};
  const bool is_doubted_gone = index == view_.doubted() && endpoint.overdue() == nullptr;
  if (index == view_.followed() || is_doubted_gone) lose_leader();
}

void Router::close_all(Effects& fx) {
  for (Endpoint& endpoint : endpoints_) {
    if (endpoint.connection() != 0) endpoint.forget(fx.closes.emplace_back(endpoint.connection()));
  }
  for (const Endpoint& endpoint : endpoints_) {
    if (endpoint.overdue() != nullptr) close_kept(endpoint.overdue()->id, fx);
  }
  for (Endpoint& endpoint : endpoints_) endpoint.close_racing(fx);
  lose_leader();
  seeking_ = false;
  drop_probe(fx);
}

void Router::on_connected(ConnectionId connection, Instant now, Route route) {
  const std::optional<uint32_t> index = resume_attempt(connection);
  if (!index) return;
  Endpoint& endpoint = endpoints_[*index];
  endpoint.current()->state = Connection::State::kConnected;
  endpoint.current()->route = route;
  endpoint.current()->seen.patience.on_heard(now);
  endpoint.failures.backoff = {};
  endpoint.failures.last_error.clear();
  const bool is_followed = *index == view_.followed();
  if (is_followed) monitor_.on_connected(now);
  const bool has_rival = endpoint.overdue() != nullptr || !endpoint.racing().empty();
  // Identify a standby connection now, so that follow_report() can use it after a failover.
  const bool is_standby = endpoint.current()->waits_for_naming;
  if (is_followed || seeking_ || has_rival || is_standby) questions_.push_back({*index});
}

void Router::on_disconnected(ConnectionId connection, const std::string& why, Instant now) {
  if (is_probe(connection)) return forget_probe(now);
  forget_attempt(connection);
  if (std::optional<uint32_t> index = node_of(connection)) fail(*index, why, now);
}

void Router::on_turned_away(ConnectionId connection, const Failure& why, Instant now) {
  if (is_probe(connection)) return forget_probe(now);
  forget_attempt(connection);
  const std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  Endpoint::Failures& failures = endpoints_[*index].failures;
  // It may be a stray's word, and the name's next address the named cell's.
  if (has_named_cell() && ++failures.turn % kQuickTurns != 0) return fail(*index, why.message, now);
  failures.backoff = kMaxBackoff;  // every attempt costs the node a handshake
  fail(*index, why.message, now);
  failures.refusal = Failure{why.code, endpoints_[*index].address + ": " + why.message, why.detail};
}

// -- hints ----------------------------------------------------------------------------------------

void Router::on_not_leader(ConnectionId connection, const base::Error& error, Instant now,
                           Effects& fx) {
  if (connection != presumed_leader()) return;  // a late word of one that isn't believed any more
  const std::optional<uint32_t> before = node_of(connection);
  lose_leader();
  take_hint(number_in(error, "leaderId").value_or(0), detail_of(error, "leader").value_or(""), now,
            fx);
  if (view_.followed() == before) lose_leader();
  if (view_.is_following() && leader() == 0) ask_leader();  // for its cell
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
  view_ = {endpoints_[node].current()->is_waiting() ? View::kReported : View::kHinted, node};
  seeking_ = false;
  monitor_.start(now);
}

void Router::lose_leader() {
  view_ = {};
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
  endpoints_[*index].current()->seen.patience.on_answer(took, now);
  endpoints_[*index].current()->is_mid_answer = false;
  if (connection != leader()) return;
  monitor_.on_heard(now);
  hops_ = 0;
  if (view_.is(View::kHinted)) ask_leader();
}

void Router::on_progress(ConnectionId connection, Instant now) {
  if (is_probe(connection)) return probe_->connection.seen.patience.on_heard(now);
  const std::optional<uint32_t> index = node_of(connection);
  if (!index) return;
  endpoints_[*index].current()->seen.patience.on_heard(now);
  endpoints_[*index].current()->is_mid_answer = endpoints_[*index].is_up();
  if (connection == leader()) monitor_.on_heard(now);
}

void Router::doubt_leader() {
  if (leader() == 0) return;
  ask_leader();
  const uint32_t silent = view_.followed();
  lose_leader();
  view_ = {View::kDoubted, silent};
}

void Router::on_config(uint64_t version) {
  if (HF_MUTANT(new_members_unheard)) return;
  if (leader() != 0 && version > config_version_) ask_leader();
}

void Router::ask_leader() {
  const uint32_t index = view_.followed();
  // A reported leader owes a status already, and a ping would only lengthen its queue.
  if (endpoints_[index].current()->asked || view_.is(View::kReported)) return;
  if (std::ranges::count(questions_, index, &Question::node) == 0) questions_.push_back({index});
}

// How long a hint is believed whose node hasn't shown its cell yet.
Instant Router::hint_until() const {
  if (!view_.is_following() || leader() != 0) return kNever;
  const Endpoint& hinted = endpoints_[view_.followed()];
  if (hinted.is_connecting()) return hinted.patience().heard_at() + kConnectTimeout;
  return monitor_.heard_at() + kPatience;
}

void Router::on_timer(const Load& load, Instant now, Effects& fx) {
  if (monitor_.is_ping_overdue(now)) doubt_leader();
  if (hint_until() <= now) lose_leader();
  const Connection* led = leader() != 0 ? endpoints_[view_.followed()].current() : nullptr;
  if (led != nullptr && monitor_.on_timer(load, led->seen.patience.round_trip(), now)) ask_leader();
  if (probe_due_at() <= now) on_probe_due(now, fx);
  if (next_round() <= now) round(now, fx);
}

Instant Router::next_timer() const {
  return std::min({monitor_.next_timer(), hint_until(), next_round(), probe_due_at(),
                   seeking_ ? choose_again_at_ : kNever});
}

void Router::check_invariants() const {
  HF_ASSERT(!view_.is_following() || (view_.followed() < endpoints_.size() && !seeking_));
  HF_ASSERT(!view_.is(View::kDoubted) || presumed_leader() != 0);
  HF_ASSERT(!view_.is(View::kReported) || endpoints_[view_.followed()].current()->is_waiting());
  std::vector<ConnectionId> owned;
  for (const Endpoint& endpoint : endpoints_) {
    HF_ASSERT(!endpoint.is_connecting() || !endpoint.current()->asked);
    HF_ASSERT(endpoint.earlier_attempts() < kMaxAttempts);
    std::ranges::copy(endpoint.racing(), std::back_inserter(owned));
    if (endpoint.current() != nullptr) owned.push_back(endpoint.connection());
    if (endpoint.overdue() != nullptr) owned.push_back(endpoint.overdue()->id);
  }
  if (probe_) owned.push_back(probe_->connection.id);
  for (const ConnectionId id : owned) HF_ASSERT(std::ranges::count(owned, id) == 1);
}

}  // namespace holdfast::client
