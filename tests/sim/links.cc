#include "tests/sim/links.h"

#include <algorithm>
#include <utility>

#include "lockcore/paxos/link_rules.h"
#include "rpc/limits.h"

namespace holdfast::sim {

void Links::on_started(Machine& machine) {
  for (Machine* other : machines_) {
    if (other == &machine) continue;
    connect(machine, *other);
    connect(*other, machine);
  }
}

void Links::on_ended(Machine& machine) {
  for (Machine* other : machines_) {
    if (other == &machine) continue;
    cut(machine, *other, false);
    cut(*other, machine, false);
  }
}

// As the driver does it: whom a founded node counts among its contacts.
bool Links::wants(const Machine& machine, const Machine& other) {
  const paxos::Replica& replica = machine.node()->replica();
  if (replica.founding() != base::FoundingState::kFounded) return true;
  const auto contacts = replica.contacts();
  return std::ranges::find(contacts, other.id(), &base::Member::id) != contacts.end();
}

// Where `from` finds `to`. A member that isn't at its new address is tried at its old one.
std::string Links::address_of(const Machine& to, const Machine& from) {
  const base::Member* member = from.node()->replica().config().find(to.id());
  const bool is_there = member != nullptr && member->address != drill_address(to.id());
  return is_there ? member->address : first_address(to.id());
}

bool Links::can_dial(const Machine& from, const Machine& to) const {
  return to.up() && wants(from, to) && !from.stands_still() && !to.deaf() &&
         network_.can_dial(from.id(), to.id());
}

// Also on who was let in just now, and doesn't know yet.
void Links::keep_contacts(Machine& machine) {
  for (Machine* other : machines_) {
    if (other == &machine || wants(machine, *other)) continue;
    cut(machine, *other, false);
    cut(*other, machine, false);
  }
}

// -- dialling -------------------------------------------------------------------------------------

// One attempt of `from` to dial `to`. What is said takes its time, and may be old news when it
// comes: the hello was said when the connection was there, the answer when the hello came.
struct Links::Dialling {
  Machine& from;
  Machine& to;
  uint64_t epoch;
  uint64_t from_process, to_process;
  paxos::Hello hello;
  std::string address;
  base::MetaRow state_there = {};  // when it answered

  bool same_process() const { return from.up() && from.process() == from_process; }
  bool same_process_there() const { return to.up() && to.process() == to_process; }
};

// Tries until it works, as a peer link does.
void Links::connect(Machine& from, Machine& to) {
  Link& mine = link(from, to);
  mine.up = false;
  mine.out = mine.back = {};
  if (std::exchange(mine.is_accepted, false) && to.up()) tell_lost(to, from);
  auto dialling = std::make_shared<Dialling>(
      Dialling{from, to, ++mine.epoch, from.process(), to.process(), {}, {}});
  const auto still_wanted = [this, dialling] {
    return dialling->same_process() && link(dialling->from, dialling->to).epoch == dialling->epoch;
  };
  world_.after(static_cast<int64_t>(random_.between(100, 3'000)) * kUs,
               [this, dialling, still_wanted] {
                 if (!still_wanted()) return;
                 Machine& to_here = dialling->to;
                 dialling->to_process = to_here.process();
                 if (can_dial(dialling->from, to_here)) {
                   dialling->hello = dialling->from.node()->hello();
                   dialling->address = address_of(to_here, dialling->from);
                   greet(dialling);
                 }
                 world_.after(static_cast<int64_t>(random_.between(5, 150)) * kMs,
                              [this, dialling, still_wanted] {
                                if (still_wanted() && !link(dialling->from, dialling->to).up) {
                                  connect(dialling->from, dialling->to);
                                }
                              });
               });
}

void Links::greet(const std::shared_ptr<Dialling>& dialling) {
  const auto delay = network_.delay();
  if (!delay) return;
  world_.after(*delay, [this, dialling] {
    if (!network_.reaches(dialling->from.id(), dialling->to.id()) || dialling->to.deaf()) return;
    dialling->to.deliver(dialling->to_process,
                         [this, dialling](node::Node& node, base::Instant now, node::Effects& fx) {
                           Machine& from = dialling->from;
                           const auto refusal = node.on_hello(dialling->hello, now, fx);
                           if (!refusal && dialling->same_process()) {
                             oracles_.lives.on_admitted(dialling->to.id(), from.id());
                             Link& its = link(from, dialling->to);
                             if (its.epoch == dialling->epoch) its.is_accepted = true;
                           } else if (!refusal) {  // it died meanwhile, and so did the connection
                             lose_peer(dialling->to, from, now, fx);
                           } else {
                             check_refusal(node, dialling->hello, *refusal, fx);
                           }
                           paxos::Hello hello = node.hello();
                           hello.dialled = dialling->address;
                           dialling->state_there = node.table().meta();
                           answer(dialling, refusal, hello);
                         });
  });
}

void Links::check_refusal(const node::Node& by, const paxos::Hello& peer,
                          const paxos::Refusal& refusal, const node::Effects& fx) {
  const paxos::Replica& replica = by.replica();
  const bool ends = fx.paxos.fatal.has_value();  // and talks to nobody any more
  if (ends || replica.founding() != base::FoundingState::kFounded) return;
  oracles_.lives.on_refused(by.hello().node, replica.config(), peer, refusal.reason);
}

void Links::answer(const std::shared_ptr<Dialling>& dialling,
                   const std::optional<paxos::Refusal>& refusal, const paxos::Hello& hello) {
  const auto delay = network_.delay();
  if (!delay) return;
  const auto wanted = [this, dialling] {
    return dialling->same_process() && link(dialling->from, dialling->to).epoch == dialling->epoch;
  };
  world_.after(*delay, [this, dialling, refusal, hello, wanted] {
    Machine& from = dialling->from;
    if (!wanted() || !network_.reaches(dialling->to.id(), from.id()) || from.deaf()) return;
    from.deliver(dialling->from_process,
                 [this, dialling, refusal, hello, wanted](node::Node& node, base::Instant now,
                                                          node::Effects& fx) {
                   Machine& to = dialling->to;
                   if (!wanted()) return;
                   if (refusal) {
                     paxos::Refusal said = *refusal;
                     said.hello = std::make_shared<const paxos::Hello>(hello);
                     // An earlier answer of this turn may have ended it, and was judged then.
                     const bool was_superseded = fx.paxos.fatal_event != nullptr;
                     node.on_refused(to.id(), said, now, fx);
                     if (!was_superseded) check_heir(*dialling, hello, fx);
                     return;
                   }
                   if (const auto ours = node.on_hello(hello, now, fx)) {
                     check_refusal(node, hello, *ours, fx);
                     if (ours->needs) cut(to, dialling->from, false);
                     return;
                   }
                   if (dialling->same_process_there()) {
                     oracles_.lives.on_admitted(dialling->from.id(), to.id());
                   }
                   link(dialling->from, to).up = true;
                 });
  });
}

// All cells of a run descend from the first one.
void Links::check_heir(const Dialling& dialling, const paxos::Hello& hello,
                       const node::Effects& fx) {
  const Machine &from = dialling.from, &to = dialling.to;
  if (!oracles_.lives.is_stranger(from.id())) return;
  if (!dialling.state_there.leader) {
    return oracles_.lives.on_met_unled(from.id(), fx.paxos.fatal_event != nullptr);
  }
  const node::Node& node = *from.node();
  const base::Member* member = node.replica().config().find(to.id());
  if (member == nullptr || !member->voter || !hello.promised) return;
  const bool is_ahead = dialling.state_there.revision > node.table().meta().revision;
  const bool was_there =
      from.disk().config_version() == node.replica().config().version &&
      from.disk().known_mark(to.id()).answered_at.value_or(member->address) == hello.dialled;
  if (is_ahead && was_there) oracles_.lives.on_met_heir(from.id(), fx.paxos.fatal.has_value());
}

// -- messages -------------------------------------------------------------------------------------

Links::Way Links::way_of(const Machine& from, const Machine& to) {
  using enum paxos::ConnectionState;
  Link &mine = link(from, to), &its = link(to, from);
  if (paxos::sends_on_accepted(mine.up ? kWorking : kDown,
                               its.up && its.is_accepted ? kWorking : kDown)) {
    return {its, its.back, its.epoch};
  }
  return {mine, mine.out, mine.epoch};
}

void Links::send(Machine& from, paxos::Outgoing out) {
  oracles_.claims.on_said(from.id(), from.disk(), out.message);
  oracles_.leaders.on_said(from.id(), out.message);
  Machine& to = *machines_[out.to.value - 1];
  const Way way = way_of(from, to);
  if (!way.link.up) return;
  if (send_ahead(from, to, way, out.message) && !paxos::also_keeps_its_place(out.message)) return;
  Lane& mine = way.lane;
  const size_t bytes = bytes_of(out.message);
  if (mine.under_way > 0 && mine.under_way + bytes > network_.window()) return;
  auto message = std::make_shared<const paxos::Message>(std::move(out.message));
  for (int copies = network_.copies(); copies > 0; --copies) {
    const auto delay = network_.delay(from.id(), to.id(), *message);
    if (!delay) continue;
    mine.under_way += bytes;
    world_.after(squeeze(from, to, way, *message, *delay),
                 [this, &from, &to, message, bytes, way, process = to.process()] {
                   if (way.link.epoch == way.epoch) way.lane.under_way -= bytes;
                   arrive(from, to, way, process, message);
                 });
  }
}

// As rpc/peer/peer_channel.cc does it: the message waits only for the bytes that are on the wire.
bool Links::send_ahead(Machine& from, Machine& to, Way way, const paxos::Message& message) {
  if (network_.width() == 0) return false;
  const int64_t on_wire =
      static_cast<int64_t>(2 * rpc::kMinPeerWindowBytes) * kMs / network_.width();
  if (way.lane.busy_until <= world_.now() + on_wire) return false;
  std::optional<paxos::Message> ahead = paxos::sent_ahead(message);
  if (!ahead) return false;
  if (const auto delay = network_.delay(from.id(), to.id(), message)) {
    auto sent = std::make_shared<const paxos::Message>(std::move(*ahead));
    world_.after(on_wire + *delay, [this, &from, &to, way, sent, process = to.process()] {
      arrive(from, to, way, process, sent);
    });
  }
  return true;
}

// How long the message takes if the link is narrow. Its receiver sees it come, as a driver does.
int64_t Links::squeeze(Machine& from, Machine& to, Way way, const paxos::Message& message,
                       int64_t delay) {
  Lane& mine = way.lane;
  const int64_t now = world_.now();
  if (network_.width() == 0) return delay;
  const int64_t begins = std::max(now, mine.busy_until);
  mine.busy_until = begins + static_cast<int64_t>(bytes_of(message)) * kMs / network_.width();
  mine.last_arrival = std::max(mine.last_arrival, mine.busy_until + delay);
  const int64_t step = to.options().heartbeat_ms_of(to.id()) * kMs;
  for (int64_t at = begins + delay + step; at < mine.last_arrival; at += step) {
    world_.after(at - now, [this, &from, &to, way, process = to.process()] {
      if (way.link.epoch != way.epoch) return;
      to.on_slow_link();
      to.deliver(process, [&from](node::Node& node, base::Instant own, node::Effects& fx) {
        node.on_receiving(from.id(), own, fx);
      });
    });
  }
  if (const auto* part = std::get_if<paxos::Promise>(&message)) {
    if (now < mine.promise_until && mine.promise->ballot == part->ballot &&
        mine.promise->from == part->from) {
      world_.fail(to.name() + " asks again for a part of a promise that is on its way");
    }
    mine.promise = *part;
    mine.promise_until = mine.last_arrival;
  }
  return mine.last_arrival - now;
}

void Links::arrive(Machine& from, Machine& to, Way way, uint64_t process,
                   const std::shared_ptr<const paxos::Message>& message) {
  // TCP gives nothing of a connection after its end.
  const bool leaks =
      &way.lane == &way.link.out && way.link.leaks == way.epoch && random_.chance(0.5);
  if ((way.link.epoch != way.epoch && !leaks) || to.deaf()) return;
  if (!network_.reaches(from.id(), to.id(), *message)) return;
  if (const auto exchange = exchange_of(*message)) {
    from.on_exchange(*exchange);
    to.on_exchange(*exchange);
  }
  const auto* reply = std::get_if<paxos::HeartbeatReply>(message.get());
  if (reply != nullptr && reply->is_receiving) to.on_slow_link();
  to.deliver(
      process, [this, &from, &to, message](node::Node& node, base::Instant now, node::Effects& fx) {
        node.on_message(from.id(), *message, now, fx);
        const paxos::Replica& replica = node.replica();
        oracles_.leaders.on_taken(to.id(), from.id(), *message,
                                  {replica.promised(), replica.leader(), replica.ballot(), now});
        if (!fx.paxos.fatal) check_handover(from, to, *message, now);
      });
}

void Links::check_handover(const Machine& from, const Machine& to, const paxos::Message& message,
                           base::Instant now) {
  const auto* handover = std::get_if<paxos::TakeOver>(&message);
  const paxos::Replica& replica = to.node()->replica();
  if (handover == nullptr || replica.role() != paxos::Role::kProbing) return;
  const bool could_lead = !replica.mending() && !replica.disk_stalled(now) &&
                          replica.clock().trouble.empty() &&
                          to.node()->table().meta().applied == replica.chosen_upto();
  const bool is_valid =
      replica.config().find(from.id()) != nullptr && replica.promised() <= handover->ballot;
  if (could_lead && is_valid) oracles_.leaders.on_handover_ignored(to.id(), handover->ballot);
}

// -- the end of a connection ----------------------------------------------------------------------

void Links::cut(Machine& from, Machine& to, bool in_the_middle) {
  Link& mine = link(from, to);
  mine.leaks = in_the_middle && mine.up ? mine.epoch : 0;
  mine.up = mine.is_accepted = false;
  const uint64_t epoch = ++mine.epoch;
  if (to.up()) tell_lost(to, from);
  if (!from.up()) return;
  tell_lost(from, to);
  world_.after(static_cast<int64_t>(random_.between(5, 50)) * kMs,
               [this, &from, &to, epoch, process = from.process()] {
                 if (from.up() && from.process() == process && link(from, to).epoch == epoch) {
                   connect(from, to);
                 }
               });
}

void Links::tell_lost(Machine& machine, Machine& peer) {
  world_.after(static_cast<int64_t>(random_.between(50, 3'000)) * kUs,
               [this, &machine, &peer, process = machine.process()] {
                 link(peer, machine).leaks = 0;
                 machine.deliver(process, [this, &machine, &peer](node::Node&, base::Instant now,
                                                                  node::Effects& fx) {
                   lose_peer(machine, peer, now, fx);
                 });
               });
}

// As daemon/driver/peers.cc has it: old news, if a new connection is there already.
void Links::lose_peer(Machine& machine, const Machine& peer, base::Instant now, node::Effects& fx) {
  if (link(machine, peer).up || link(peer, machine).is_accepted) return;
  machine.node()->on_peer_lost(peer.id(), now, fx);
  oracles_.leaders.on_link_lost(machine.id(), peer.id());
}

}  // namespace holdfast::sim
