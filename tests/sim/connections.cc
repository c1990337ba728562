#include "tests/sim/connections.h"

#include <algorithm>

#include "lockcore/base/mutant.h"
#include "lockcore/node/leader_news.h"
#include "rpc/limits.h"
#include "tests/sim/service.h"

namespace holdfast::sim {
namespace {

constexpr int64_t kRetransmit = 200 * kMs;  // TCP's least
constexpr int64_t kLastRetransmit = 2'000 * kMs;
constexpr double kSilentEnd = 0.2;  // of the processes of nodes: their machine is gone as well
constexpr int64_t kPieceBytes = 4'096;
constexpr size_t kFrameBytes = 200;  // of any message
constexpr int64_t kLookForNews = 15 * kMs;
constexpr int64_t kSilentDial = 250 * kMs;  // as in wire/transport_links.cc
constexpr uint64_t kStrayCell = 0x5712'a700'0000'0001;

size_t payload_of(const client::Response& response) {
  size_t bytes = 0;
  if (const auto* page = std::get_if<client::KeysPage>(&response)) {
    for (const KeyValue& pair : page->keys) bytes += pair.value.size();
  }
  return bytes;
}

}  // namespace

// -- one connection -------------------------------------------------------------------------------

bool Connection::is_blocked(const Pipe& pipe) const {
  const Network& network = network_.cluster_.network();
  if (machine_.deaf() || (is_accepted_ && network.is_mute(node(), epoch_))) return true;
  if (relay_ != nullptr) {
    return relay_->is_blocked(&pipe == &to_node_ ? relay_->to_node_ : relay_->to_client_) ||
           relay_->is_cut_off_from(machine_);
  }
  return &pipe == &to_node_ ? !network.client_reaches(host_, node())
                            : !network.client_hears(host_, node());
}

// A node is late by itself, also through a relay, or only the client's way to it is. The delay is
// in the answers, in the requests, or in both. All that differs from client to client.
int64_t Connection::lateness(const Pipe& pipe) const {
  const Network& network = network_.cluster_.network();
  int64_t ms = network.client_delay_ms(node());
  if (relay_ != nullptr) {
    ms = std::max(host_ % 2 == 0 ? ms : 0, network.client_delay_ms(relay_->node()));
  }
  const int64_t of_requests_ms = ms * (host_ % 3) / 2;
  return (&pipe == &to_node_ ? of_requests_ms : ms - of_requests_ms) * kMs;
}

bool Connection::is_cut_off_from(const Machine& other) const {
  const Network& network = network_.cluster_.network();
  return machine_.stands_still() || other.deaf() || !network.reaches(node(), other.id()) ||
         !network.reaches(other.id(), node());
}

void Connection::begin() {
  const int64_t wait = way_ == Way::kDetour ? 0 : kSilentDial;
  network_.world_.after(wait, [self = shared_from_this()] { self->need_relay(); });
  if (way_ == Way::kDetour) return;
  ++attempts_;
  dial();
}

void Connection::begin_beside(const Connection& other) {
  may_ask_relay_ = false;
  is_lifeline_ = true;
  way_ = other.way_;
  ++attempts_;
  other.relay_ != nullptr ? dial_through(other.relay_) : dial();
}

void Connection::need_relay() {
  if (!is_connecting() || !std::exchange(may_ask_relay_, false)) return;
  awaits_relay_ = true;
  client_.lock()->on_needs_relay(id_);
}

void Connection::ask_relay(const std::shared_ptr<Connection>& relay) {
  awaits_relay_ = false;
  ++attempts_;
  if (relay == nullptr) return end_attempt();
  if (relay->way_ == Way::kOtherCell || relay->relay_ != nullptr) {
    return network_.world_.fail("client " + std::to_string(host_) +
                                " takes a relay of an unrelated cell, or one behind a relay");
  }
  dial_through(relay);
}

// A relay that is cut off may refuse in truth. Its silence is the harder case.
void Connection::dial_through(const std::shared_ptr<Connection>& relay) {
  const int64_t distance =
      network_.link_of(host_).distance_ms * kMs + relay->lateness(relay->to_node_);
  network_.world_.after(network_.delay() + distance, [this, relay, self = shared_from_this()] {
    if (!is_connecting()) return;
    if (relay->client_.expired() || relay->way_ == Way::kStray) return end_attempt();
    if (relay->broken_ || relay->is_blocked(relay->to_node_) || relay->is_cut_off_from(machine_)) {
      return network_.world_.after(kRetransmit, [self, relay] { self->dial_through(relay); });
    }
    // A relay that can't dial a node asks it to call back.
    const bool can_dial = network_.cluster_.network().can_dial(relay->node(), node()) ||
                          network_.cluster_.network().can_dial(node(), relay->node());
    if (!can_dial || !machine_.up() || !network_.is_there(address_, node())) return end_attempt();
    way_ = Way::kDetour;
    relay_ = relay;
    std::erase_if(relay->riders_, [](const auto& rider) { return rider.expired(); });
    if (!is_lifeline_) relay->make_room_for(*this);
    relay->riders_.push_back(self);
    accept();
  });
}

// As daemon/services/relay.cc: at its bound, a relay closes the client's newest connection to that
// member. The responses that it has already passed on still arrive.
void Connection::make_room_for(const Connection& rider) {
  std::vector<std::shared_ptr<Connection>> to_member;
  for (const auto& each : riders_) {
    const auto other = each.lock();
    const bool is_open = other && !other->broken_ && !other->is_replaced_;
    if (is_open && !other->is_lifeline_ && other->node() == rider.node())
      to_member.push_back(other);
  }
  const size_t bound = HF_MUTANT(relay_closes_old_connection) ? 1 : rpc::kMaxRelayedPerMember;
  if (to_member.size() < bound) return;
  to_member.back()->is_replaced_ = true;
  network_.world_.after(lateness(to_client_), [replaced = to_member.back()] {
    replaced->cut("replaced by the relay", /*silently=*/false);
  });
}

void Connection::end_attempt() {
  need_relay();
  if (--attempts_ > 0 || awaits_relay_ || !is_connecting()) return;
  broken_ = true;
  tell_disconnected("refused", network_.delay());
}

void Connection::accept() {
  is_accepted_ = true;
  epoch_ = network_.cluster_.network().epoch(node());
  if (way_ != Way::kStray) {
    process_ = machine_.process();
    name_ = ++network_.last_name_;
  }
  transfer(to_client_, [this] {
    const auto route = relay_ != nullptr ? client::Route::kRelayed : client::Route::kDirect;
    if (const auto client = client_.lock()) client->on_connected(id_, route);
  });
}

void Connection::end_riders(bool silently) {
  for (const auto& each : std::exchange(riders_, {})) {
    if (const auto rider = each.lock()) rider->cut("the relay is gone", silently);
  }
}

void Connection::dial() {
  const int64_t distance = network_.link_of(host_).distance_ms * kMs;
  network_.world_.after(network_.delay() + distance, [this, self = shared_from_this()] {
    if (!is_connecting()) return;
    if (way_ == Way::kDirect && network_.stray_ == node() && !machine_.up()) {
      way_ = Way::kStray;
      return accept();
    }
    // A machine that is down doesn't even refuse.
    const bool silent = !machine_.up() && network_.random_.chance(kSilentEnd);
    if (silent || is_blocked(to_node_) || is_blocked(to_client_)) {
      network_.world_.after(network_.draw_ns(200 * kMs, 1'000 * kMs), [self] { self->dial(); });
      return;
    }
    machine_.up() && network_.is_there(address_, node()) ? accept() : end_attempt();
  });
}

void Connection::transfer(Pipe& pipe, std::function<void()> what, size_t bytes) {
  if (broken_ || (network_.link_of(host_).width == 0 && pipe.unsent.empty()))
    return propagate(pipe, std::move(what));
  pipe.unsent.push_back({static_cast<int64_t>(bytes + kFrameBytes), std::move(what)});
  if (pipe.unsent.size() == 1) send_piece(pipe);
}

void Connection::send_piece(Pipe& pipe) {
  World& world = network_.world_;
  ClientLink& link = network_.link_of(host_);
  int64_t& free_at = &pipe == &to_node_ ? link.up_free_at : link.down_free_at;
  int64_t& left = pipe.unsent.front().bytes;
  const int64_t piece = link.width == 0 ? left : std::min(left, kPieceBytes);
  left -= piece;
  free_at = std::max(free_at, world.now()) + (link.width == 0 ? 0 : piece * kMs / link.width);
  world.after(free_at - world.now(), [this, &pipe, &link, self = shared_from_this()] {
    if (broken_) return;
    if (pipe.unsent.front().bytes == 0) {
      propagate(pipe, std::move(pipe.unsent.front().what));
      pipe.unsent.pop_front();
    } else if (&pipe == &to_client_ && !link.hides_progress) {
      propagate(pipe, [this] {
        if (const auto client = client_.lock()) client->on_progress(id_);
      });
    }
    if (!pipe.unsent.empty()) send_piece(pipe);
  });
}

void Connection::propagate(Pipe& pipe, std::function<void()> what) {
  if (broken_) return;
  World& world = network_.world_;
  const int64_t distance = network_.link_of(host_).distance_ms * kMs + lateness(pipe);
  pipe.last_at = std::max(pipe.last_at, world.now() + network_.delay() + distance);
  pipe.in_flight.push_back(std::move(what));
  world.after(pipe.last_at - world.now(),
              [this, &pipe, self = shared_from_this()] { arrive(pipe); });
}

void Connection::arrive(Pipe& pipe) {
  if (broken_ || network_.world_.failed()) return;
  if (is_blocked(pipe)) {
    network_.world_.after(network_.draw_ns(20 * kMs, kRetransmit),
                          [this, &pipe, self = shared_from_this()] { arrive(pipe); });
    return;
  }
  const auto what = std::move(pipe.in_flight.front());
  pipe.in_flight.pop_front();
  what();
}

void Connection::send(client::RequestId request, const client::Request& body) {
  if (way_ == Way::kOtherCell && !std::holds_alternative<client::StatusRequest>(body)) {
    return network_.world_.fail("client " + std::to_string(host_) +
                                " is served by a cell that it was not given");
  }
  if (way_ == Way::kStray) {
    if (std::holds_alternative<client::StatusRequest>(body)) return answer_as_stray(request);
    return network_.world_.fail("client " + std::to_string(host_) +
                                " uses a stray cell, although it knows of the true one");
  }
  // A machine that is there again knows nothing of connections from before.
  const bool is_another = broken_ && machine_.up() && machine_.process() != process_;
  if (is_another && !is_blocked(to_node_)) {
    tell_disconnected("reset", network_.delay());
  } else if (std::exchange(unheard_, false)) {
    tell_disconnected("timed out", network_.until_noticed(true));
  }
  const auto* command = std::get_if<locks::Command>(&body);
  auto deliver = [this, request, body] {
    machine_.deliver(
        process_, [self = shared_from_this(), request, body](
                      node::Node&, base::Instant, node::Effects&) { self->take(request, body); });
  };
  transfer(to_node_, std::move(deliver), command != nullptr ? locks::command_bytes(*command) : 0);
}

void Connection::answer(client::RequestId request, client::Response response) {
  calls_.erase(request);
  if (auto* status = std::get_if<client::StatusResponse>(&response)) {
    if (way_ == Way::kOtherCell && status->cell != 0) status->cell = ~status->cell;
  }
  const size_t bytes = payload_of(response);
  auto deliver = [this, request, response = std::move(response)] {
    if (const auto client = client_.lock()) client->on_response(request, response);
  };
  transfer(to_client_, std::move(deliver), bytes);
}

void Connection::answer_as_stray(client::RequestId request) {
  if (machine_.up()) return cut("reset", /*silently=*/false);
  answer(request, client::StatusResponse{.node = {.id = 1},
                                         .cell = kStrayCell,
                                         .ballot = {1, {1}},
                                         .active = true,
                                         .leader = 1,
                                         .members = {{1, address_, true}}});
}

// In an event of the node's process.
void Connection::wait_for_news(client::RequestId request, uint64_t seen, int64_t until) {
  World& world = network_.world_;
  if (until <= world.now() || node::is_news(node::leader_news(*machine_.node()), seen)) {
    return take(request, client::StatusRequest{});
  }
  world.after(kLookForNews, [=, this, self = shared_from_this()] {
    if (broken_) return;
    machine_.deliver(process_, [=](node::Node&, base::Instant, node::Effects&) {
      self->wait_for_news(request, seen, until);
    });
  });
}

void Connection::take(client::RequestId request, const client::Request& body) {
  if (const auto* asked = std::get_if<client::StatusRequest>(&body); asked && asked->wait_ms != 0) {
    return wait_for_news(request, asked->seen_news, network_.world_.now() + asked->wait_ms * kMs);
  }
  const auto reply = [request, self = shared_from_this()](client::Response response) {
    self->answer(request, std::move(response));
  };
  if (std::holds_alternative<locks::Command>(body) && network_.cluster_.network().refuses()) {
    return reply(base::Error{base::ErrorCode::kResourceExhausted, "at a limit", {}});
  }
  if (const auto call = serve(machine_, name_, body, reply)) calls_[request] = *call;
}

void Connection::drop(client::RequestId request) {
  transfer(to_node_, [this, request] {
    machine_.deliver(
        process_, [self = shared_from_this(), request](node::Node&, base::Instant, node::Effects&) {
          const auto call = self->calls_.find(request);
          if (call == self->calls_.end()) return;
          self->machine_.drop(call->second);
          self->calls_.erase(call);
        });
  });
}

// The node hears that this connection has ended.
void Connection::end_at_node() {
  machine_.deliver(process_,
                   [self = shared_from_this()](node::Node&, base::Instant, node::Effects& fx) {
                     for (const auto& [request, call] : std::exchange(self->calls_, {})) {
                       self->machine_.drop(call);
                     }
                     self->machine_.disconnect(self->name_, fx);
                   });
}

void Connection::close() {
  const auto moves_bulk = [](const Pipe& pipe) {
    return !pipe.unsent.empty() && pipe.unsent.front().bytes > kPieceBytes;
  };
  const ClientLink& link = network_.link_of(host_);
  const bool serves =
      !broken_ && machine_.up() && !machine_.stands_still() && machine_.node()->active();
  // A late lifeline may be dead, and then the lease needs a new connection more than the bulk.
  const bool is_late = network_.cluster_.network().client_delay_ms(node()) != 0;
  if (serves && !is_late && link.width != 0 &&
      (moves_bulk(to_node_) || (moves_bulk(to_client_) && !link.hides_progress))) {
    network_.world_.fail("client " + std::to_string(host_) +
                         " hangs up on a leader while their bytes are moving (G11)");
  }
  end_riders(/*silently=*/false);
  client_.reset();
  transfer(to_node_, [this] {
    broken_ = true;
    end_at_node();
  });
}

void Connection::vanish() {
  client_.reset();
  broken_ = true;
  network_.world_.after(network_.until_noticed(true),
                        [self = shared_from_this()] { self->end_at_node(); });
}

void Connection::cut(const std::string& why, bool silently) {
  if (broken_) return;
  broken_ = true;
  end_riders(silently);
  unheard_ = silently && to_node_.in_flight.empty();
  if (!unheard_) tell_disconnected(why, network_.until_noticed(silently));
  network_.world_.after(network_.until_noticed(silently),
                        [self = shared_from_this()] { self->end_at_node(); });
}

void Connection::tell_disconnected(const std::string& why, int64_t delay_ns) {
  network_.world_.after(delay_ns, [this, why, self = shared_from_this()] {
    const auto client = client_.lock();
    client_.reset();
    if (client && !network_.world_.failed()) client->on_disconnected(id_, why);
  });
}

// -- all of them ----------------------------------------------------------------------------------

Connections::Connections(World& world, Cluster& cluster)
    : world_(world), cluster_(cluster), random_(world.stream("connections")) {
  for (auto& machine : cluster.machines()) {
    machine->set_on_end([this, id = machine->id()] { on_end(id); });
  }
}

std::shared_ptr<Connection> Connections::open(std::weak_ptr<ConnectionEvents> client, uint32_t host,
                                              client::ConnectionId id, const std::string& dialled,
                                              Way way) {
  const std::string address = dialled.substr(dialled.find("node"));
  constexpr size_t kPrefix = 4;  // "node3:1"
  Machine& machine = *cluster_.machines()[std::stoul(address.substr(kPrefix)) - 1];
  auto connection =
      std::make_shared<Connection>(*this, std::move(client), host, id, machine, address, way);
  std::erase_if(connections_, [](const auto& other) { return other.expired(); });
  connections_.push_back(connection);
  return connection;
}

// Who has moved isn't where it was any more.
bool Connections::is_there(const std::string& address, base::NodeId node) const {
  const base::Member* member = cluster_.config().find(node);
  return member == nullptr || member->address == address;
}

// A lost packet is sent again, later and later.
int64_t Connections::delay() {
  int64_t ns = 0;
  for (int64_t wait = kRetransmit;; wait *= 2) {
    const auto once = cluster_.network().delay();
    if (once || wait > kLastRetransmit) return ns + once.value_or(0);
    ns += wait;
  }
}

int64_t Connections::until_noticed(bool silently) {
  return silently ? draw_ns(500 * kMs, 8'000 * kMs) : draw_ns(50 * kUs, 5'000 * kUs);
}

void Connections::cut(uint32_t host, base::NodeId node, bool silently) {
  for (size_t i = 0; i < connections_.size(); ++i) {
    const auto connection = connections_[i].lock();
    if (connection && connection->host() == host && connection->node() == node) {
      connection->cut("cut", silently);
    }
  }
}

void Connections::on_end(base::NodeId node) {
  const bool silently = random_.chance(kSilentEnd);
  for (size_t i = 0; i < connections_.size(); ++i) {
    const auto connection = connections_[i].lock();
    if (connection && connection->node() == node) connection->cut("reset", silently);
  }
}

}  // namespace holdfast::sim
