#include "daemon/start/joiner.h"

#include <kj/async.h>
#include <kj/debug.h>

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>

#include "daemon/gate/gate.h"
#include "daemon/system/log.h"
#include "rpc/net/connection.h"
#include "rpc/peer/peer_convert.h"
#include "rpc/wire/convert.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::daemon {
namespace {

// An attempt takes about eight round trips and a commit. Each one that runs out of time doubles it.
constexpr auto kFirstAttempt = 3 * kj::SECONDS;
constexpr auto kLongestAttempt = 24 * kj::SECONDS;
constexpr auto kPause = 300 * kj::MILLISECONDS;
// Each address may fail in its own way, so the reasons alternate.
constexpr size_t kRememberedTroubles = 16;

}  // namespace

struct Joiner::State {
  State(rpc::UvEventPort& port_in, Gate& gate_in, Self self_in, std::vector<rpc::Address> cell_in,
        std::function<void(const base::Config&)> joined_in)
      : port(port_in),
        gate(gate_in),
        self(std::move(self_in)),
        cell(std::move(cell_in)),
        joined(std::move(joined_in)) {}

  kj::Promise<void> run();
  // `named_by`: the cell whose node named this address as its leader's; 0: the address was given.
  kj::Promise<void> ask(rpc::Address address, uint64_t named_by);
  std::string find_obstacle(wire::NodeStatus::Reader status, const rpc::Address& address) const;
  void note_members(wire::NodeStatus::Reader status);
  kj::Promise<void> ask_to_be_added(wire::Cell::Client asked);
  void on_answer(wire::Cell::ChangeMemberResults::Reader results);
  void trouble(const std::string& text);

  rpc::UvEventPort& port;
  Gate& gate;
  const Self self;
  const std::vector<rpc::Address> cell;
  const std::function<void(const base::Config&)> joined;
  size_t next = 0;                     // of `cell`
  std::optional<rpc::Address> leader;  // as somebody named it
  uint64_t asked_cell = 0;             // of the node that answered last
  kj::Duration patience = kFirstAttempt;
  bool done = false;
  std::string listed_at;  // the address of the cell's member with this ID; empty: it has none
  std::deque<std::string> logged_troubles;
  kj::Promise<void> running = nullptr;  // last: uses all of the above
};

// One after the other, and whoever is named as leader in between.
kj::Promise<void> Joiner::State::run() {
  const bool named = leader.has_value();
  rpc::Address address = named ? *std::exchange(leader, std::nullopt) : cell[next++ % cell.size()];
  return port.timer()
      .timeoutAfter(patience, ask(address, named ? asked_cell : 0))
      .catch_([this, address, end = port.timer().now() + patience](kj::Exception&& error) {
        if (port.timer().now() >= end) patience = kj::min(patience * 2, kLongestAttempt);
        const std::string why = rpc::exception_text(error);
        trouble(why.starts_with(address.text()) ? why : address.text() + ": " + why);
      })
      .then([this, named]() -> kj::Promise<void> {
        if (done) return kj::READY_NOW;
        if (leader && !named) return run();
        return port.timer().afterDelay(kPause).then([this] { return run(); });
      });
}

kj::Promise<void> Joiner::State::ask(rpc::Address address, uint64_t named_by) {
  auto dialled = gate.dial(address, rpc::TlsSession::Role::kPeer);
  return dialled.then([this, address, named_by](kj::Own<rpc::BufferedStream> stream) {
    auto client = kj::heap<rpc::Client>(kj::mv(stream));
    auto enter = client->bootstrap().castAs<wire::Holdfast>().enterRequest();
    enter.setProtocol(wire::PROTOCOL_VERSION);
    enter.setLibrary("holdfastd " HOLDFAST_VERSION);
    wire::Cell::Client asked = enter.send().getCell();
    return asked.statusRequest()
        .send()
        .then([this, asked, address,
               named_by](capnp::Response<wire::Cell::StatusResults>&& results) mutable {
          asked_cell = results.getStatus().getCell();
          const std::string obstacle =
              named_by != 0 && asked_cell != named_by
                  ? "the cell's leader is at " + address.text() +
                        ", but from this machine that address reaches a node of another cell"
                  : find_obstacle(results.getStatus(), address);
          if (!obstacle.empty()) {
            trouble(obstacle);
            return kj::Promise<void>(kj::READY_NOW);
          }
          note_members(results.getStatus());
          return ask_to_be_added(asked);
        })
        .attach(kj::mv(client));
  });
}

// Why this node must not be added to the cell whose node was asked at this address; empty: it may.
std::string Joiner::State::find_obstacle(wire::NodeStatus::Reader status,
                                         const rpc::Address& address) const {
  const uint64_t revision = status.getRevision();
  if (revision < self.given_out.value) {
    return "the cell is at revision " + std::to_string(revision) +
           ", but this node's former single-node cell issued tokens up to " +
           std::to_string(self.given_out.value) +
           ": this node waits until the cell is beyond that revision. If no resource remembers "
           "those tokens, remove the file `gave-way` from the data directory and start this node "
           "again";
  }
  for (auto member : status.getMembers()) {
    std::string why;
    const auto known = rpc::parse_address(member.getAddress().cStr(), why);
    if (!known || reach_of(*known) == rpc::Reach::kAnybody || !is_elsewhere(address)) continue;
    return "the cell knows node " + std::to_string(member.getId()) + " at " + known->text() +
           ", which is a local address that this machine can't use. Register a reachable address "
           "with `lockctl member update " +
           std::to_string(member.getId()) + "=HOST:PORT`";
  }
  return {};
}

void Joiner::State::note_members(wire::NodeStatus::Reader status) {
  if (status.getCell() == 0) return;  // an empty node, such as this one, lists only its settings
  listed_at.clear();
  for (auto member : status.getMembers()) {
    if (member.getId() == self.id.value) listed_at = member.getAddress().cStr();
  }
}

kj::Promise<void> Joiner::State::ask_to_be_added(wire::Cell::Client asked) {
  auto request = asked.changeMemberRequest();
  auto change = request.initChange();
  change.setNode(self.id.value);
  auto add = change.initAdd();
  add.setAddress(self.address);
  add.setIncarnation(self.incarnation.value);
  add.setLevel(self.level.value);
  return request.send().then(
      [this](capnp::Response<wire::Cell::ChangeMemberResults>&& results) { on_answer(results); });
}

void Joiner::State::on_answer(wire::Cell::ChangeMemberResults::Reader results) {
  if (!results.hasError()) {
    std::string why;
    const auto config = rpc::read_config(results.getConfig(), why);
    if (!config || config->find(self.id) == nullptr) {
      return trouble("the cell sent an invalid membership: " + why);
    }
    done = true;
    return joined(*config);
  }
  const base::Error error = rpc::read_error(results.getError());
  for (const auto& [key, value] : error.detail) {
    std::string ignored;
    if (key == "leader") leader = rpc::parse_address(value, ignored);
    if (key != "removed") continue;
    done = true;
    return joined(base::Config{.removed = {self.id}});  // the core says why it can't go on
  }
  // A5. The refusal's own words would invite a rule that makes every node an administrator.
  if (error.code == base::ErrorCode::kPermissionDenied) {
    if (!listed_at.empty() && listed_at != self.address) {
      return trouble("node " + std::to_string(self.id.value) + " is already a member, at " +
                     listed_at +
                     ". If its data was lost, replace it under a new ID. Otherwise, correct the "
                     "address with `lockctl member update`");
    }
    return trouble(
        "the cell has access rules, so an administrator must first run `lockctl member add " +
        std::to_string(self.id.value) + "=" + self.address + "`");
  }
  if (!leader) trouble(error.message);
}

// Logs a reason unless it is one of the most recent ones.
void Joiner::State::trouble(const std::string& text) {
  if (std::ranges::count(logged_troubles, text) != 0) return;
  if (logged_troubles.size() == kRememberedTroubles) logged_troubles.pop_front();
  logged_troubles.push_back(text);
  log_warn("can't join the cell yet", {{"reason", text}});
}

Joiner::Joiner(rpc::UvEventPort& port, Gate& gate, Self self, std::vector<rpc::Address> cell,
               std::function<void(const base::Config&)> joined)
    : state_(std::make_unique<State>(port, gate, std::move(self), std::move(cell),
                                     std::move(joined))) {
  state_->running = kj::evalLater([state = state_.get()] {
                      return state->run();
                    }).eagerlyEvaluate([](kj::Exception&& error) { KJ_LOG(FATAL, error); });
}

Joiner::~Joiner() = default;

bool Joiner::is_id_in_use() const {
  return !state_->listed_at.empty();
}

}  // namespace holdfast::daemon
