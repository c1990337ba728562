// A Script whose nodes accept connections and answer status questions by themselves.
#pragma once

#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

// Three nodes of one cell, of which "a:1" leads.
class Stage : public Script {
 public:
  static constexpr uint64_t kCell = 0xa'0000'0001;
  struct Actor {
    StatusResponse status;
    int64_t round_trip_ms = 0;
    bool is_down = false;  // refuses connections
    bool is_stopped = false;
    int dialled = 0;
    int answered = 0;
  };

  explicit Stage(std::vector<std::string> given = {"a:1", "b:1", "c:1"}, uint64_t named_cell = 0)
      : Script(std::move(given), 60'000, 7, kCrowd, named_cell) {
    members = {{1, "a:1"}, {2, "b:1"}, {3, "c:1"}};
    for (const Member& member : members) {
      nodes[member.address[0]].status = {
          .node = {.id = member.id}, .cell = kCell, .members = members};
    }
    elect(1);
  }

  void elect(uint64_t leader) {  // 0: nobody
    for (auto& [name, node] : nodes) {
      if (node.status.cell != kCell) continue;
      node.status.leader = leader;
      node.status.leader_address = leader != 0 ? members[leader - 1].address : "";
      node.status.active = node.status.node.id == leader;
      ++node.status.ballot.round;
    }
  }
  void kill(char name) {
    nodes[name].is_down = true;
    for (const auto& [address, connection] : std::map(open)) {
      if (address[0] == name) cut(address);
    }
  }
  void run(int64_t ms) {
    for (act(); ms > 0; ms -= kStepMs) {
      advance(kStepMs);
      act();
    }
  }
  // Returns how long it took.
  template <class Condition>
  int64_t run_until(Condition condition) {
    int64_t ms = 0;
    for (; !condition() && ms < 100'000; ms += kStepMs) run(kStepMs);
    REQUIRE(condition());
    return ms;
  }
  template <class Body>
  Sent await() {
    run_until([this] { return count<Body>() > 0; });
    return find<Body>();
  }
  void register_client() {
    respond(await<RegisterRequest>().request, locks::Answer(locks::ClientRegistered{{100}}));
  }
  SessionId begin_session(int64_t commit_ms = 0) {  // 0: it isn't handed out yet
    with([&](Effects& fx) { core.open(1, {10'000, {}, true}, now, fx); });
    register_client();
    run(commit_ms);
    respond(find<locks::OpenLease>().request,
            locks::Answer(locks::LeaseOpened{{500}, 10'000, "secret"}));
    return completed(1) ? std::get<Opened>(outcome(1)).session : 0;
  }
  void list(Ref ref, bool stale = false) {
    with([&](Effects& fx) { core.read(ref, KeysRequest{.stale = stale}, now, fx); });
  }
  void put(Ref ref, size_t bytes) {
    locks::Txn txn;
    txn.then.emplace_back().value.assign(bytes, 'x');
    with([&](Effects& fx) { core.command(ref, txn, now, fx); });
  }
  // A large answer arrives from "a:1" for so long, and no status answer gets past it.
  void download(int64_t ms) {
    for (jammed = open.at("a:1"); ms > 0; ms -= 100) {
      with([&](Effects& fx) { core.on_progress(jammed, now, fx); });
      run(100);
    }
  }
  std::string leader() const { return address_of(core.router().leader()); }

  std::map<char, Actor> nodes;  // by the first letter of their addresses
  ConnectionId jammed = 0;

 private:
  static constexpr int64_t kStepMs = 10;

  void act() {
    for (const auto& [connection, address] : std::vector(connecting)) {
      ++nodes[address[0]].dialled;
      if (nodes[address[0]].is_down) refuse(address);
    }
    accept_all();
    for (size_t i = 0; i < sent.size();) i = answer(sent[i]) ? 0 : i + 1;
  }
  bool answer(const Sent& one) {
    const auto* question = std::get_if<StatusRequest>(&one.body);
    if (question == nullptr || one.connection == jammed) return false;
    // Script remembers only two connections to an address. An even older one stays silent.
    const std::string address = address_of(one.connection);
    if (address.empty()) return false;
    Actor& node = nodes[address[0]];
    StatusResponse status = node.status;
    status.news = kSeenNoLeader + status.leader * status.ballot.round;
    const bool waits = status.news == kSeenNoLeader || status.news == question->seen_news;
    const base::Duration age = now - asked_.try_emplace(one.request, now).first->second;
    if (node.is_stopped || age.ms_floor() < node.round_trip_ms + (waits ? question->wait_ms : 0))
      return false;
    ++node.answered;
    respond(one.request, status);
    return true;
  }

  std::map<RequestId, base::Instant> asked_;
};

}  // namespace holdfast::client
