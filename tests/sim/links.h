// Links: the connections between machines, as TCP gives them. Who dials whom, who says hello, what
// is lost when a connection breaks.
#pragma once

#include <array>
#include <memory>
#include <vector>

#include "lockcore/paxos/replica.h"
#include "tests/sim/machine.h"
#include "tests/sim/network.h"
#include "tests/sim/oracles.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class Links {
 public:
  Links(World& world, Network& network, Oracles& oracles)
      : world_(world), network_(network), oracles_(oracles), random_(world.stream("links")) {}
  void add(Machine& machine) { machines_.push_back(&machine); }

  void on_started(Machine& machine);
  void on_ended(Machine& machine);
  // Closes its connections with nodes that aren't among its contacts any more.
  void keep_contacts(Machine& machine);
  void send(Machine& from, paxos::Outgoing message);
  // The connection breaks. `in_the_middle`: what was under way may yet arrive until the other side
  // notices, each message or not.
  void cut(Machine& from, Machine& to, bool in_the_middle);

 private:
  // One direction of a connection.
  struct Lane {
    size_t under_way = 0;  // bytes
    // Of a narrow one, in true time.
    int64_t busy_until = 0;                 // the last byte of its queue is on the wire then
    int64_t last_arrival = 0;               // only paxos::sent_ahead() overtakes that
    std::optional<paxos::Promise> promise;  // the last part that was queued,
    int64_t promise_until = 0;              // and when it arrives
  };
  struct Link {
    uint64_t epoch = 0;  // of the connection; messages of an older one are lost
    bool up = false;
    bool is_accepted = false;  // it is to carry both directions, and its first hello was admitted
    uint64_t leaks = 0;        // the broken connection of which some messages yet arrive; 0: none
    Lane out, back;
  };
  // The connection that a message takes.
  struct Way {
    Link& link;
    Lane& lane;
    uint64_t epoch;
  };
  struct Dialling;

  Link& link(const Machine& from, const Machine& to) {
    return links_[from.id().value][to.id().value];
  }
  Way way_of(const Machine& from, const Machine& to);
  static bool wants(const Machine& machine, const Machine& other);
  static std::string address_of(const Machine& to, const Machine& from);
  bool can_dial(const Machine& from, const Machine& to) const;
  void connect(Machine& from, Machine& to);
  void greet(const std::shared_ptr<Dialling>& dialling);
  void answer(const std::shared_ptr<Dialling>& dialling,
              const std::optional<paxos::Refusal>& refusal, const paxos::Hello& hello);
  void check_refusal(const node::Node& by, const paxos::Hello& peer, const paxos::Refusal& refusal,
                     const node::Effects& fx);
  void check_heir(const Dialling& dialling, const paxos::Hello& hello, const node::Effects& fx);
  void check_handover(const Machine& from, const Machine& to, const paxos::Message& message,
                      base::Instant now);
  void tell_lost(Machine& machine, Machine& peer);
  void lose_peer(Machine& machine, const Machine& peer, base::Instant now, node::Effects& fx);
  bool send_ahead(Machine& from, Machine& to, Way way, const paxos::Message& message);
  int64_t squeeze(Machine& from, Machine& to, Way way, const paxos::Message& message,
                  int64_t delay);
  void arrive(Machine& from, Machine& to, Way way, uint64_t process,
              const std::shared_ptr<const paxos::Message>& message);

  World& world_;
  Network& network_;
  Oracles& oracles_;
  base::Random random_;
  std::vector<Machine*> machines_;
  std::array<std::array<Link, kMaxNodes + 1>, kMaxNodes + 1> links_;  // by who dials, and whom
};

}  // namespace holdfast::sim
