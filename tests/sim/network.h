// Network: what becomes of a message on its way. Lost, late, twice, or kept back by a partition.
//
// Faults come and go in any order and may overlap: what one of them began it ends again itself.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <variant>

#include "lockcore/base/ids.h"
#include "lockcore/paxos/message.h"
#include "tests/sim/options.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

constexpr size_t kMaxNodes = 9;
constexpr size_t kMaxClients = 64;
constexpr uint32_t kOperator = kMaxClients - 1;  // as a client: no fault concerns it

// About as long as on the wire: what counts is whether entries are in it.
size_t bytes_of(const paxos::Message& message);

class Network {
 public:
  Network(const World& world, const Options& options);

  // How long a message takes, in ns; nullopt: it is lost.
  std::optional<int64_t> delay();
  std::optional<int64_t> delay(base::NodeId from, base::NodeId to, const paxos::Message& message);
  // How often it arrives.
  int copies() { return random_.chance(duplication_) ? 2 : 1; }
  // So many bytes may be under way on a link. What comes on top is lost, as in
  // rpc/peer/peer_channel.cc.
  size_t window() const;
  // Asked at arrival.
  bool reaches(base::NodeId from, base::NodeId to) const;
  bool reaches(base::NodeId from, base::NodeId to, const paxos::Message& message) const;
  bool can_dial(base::NodeId from, base::NodeId to) const {
    return reaches(from, to) && dials_[from.value][to.value] <= 0;
  }
  bool client_reaches(uint32_t client, base::NodeId node) const;
  bool client_hears(uint32_t client, base::NodeId node) const;
  int64_t client_delay_ms(base::NodeId node) const { return to_clients_[node.value].delay_ms; }
  // A connection of a client notes this when the node accepts it.
  int epoch(base::NodeId node) const { return to_clients_[node.value].epoch; }
  bool is_mute(base::NodeId node, int accepted_in) const {
    return to_clients_[node.value].mutes > 0 && accepted_in < epoch(node);
  }
  // Of the requests of clients: a node says that it is at a limit.
  bool refuses() { return random_.chance(refusal_); }

  // -- faults. `on`: it begins, else it ends.
  void block(base::NodeId from, base::NodeId to, bool on) {
    links_[from.value][to.value] += by(on);
  }
  void block_dials(base::NodeId from, base::NodeId to, bool on) {
    dials_[from.value][to.value] += by(on);
  }
  void block_client(uint32_t client, base::NodeId node, bool on) {
    clients_[client][node.value] += by(on);
  }
  // The same, of what the node says.
  void deafen_client(uint32_t client, base::NodeId node, bool on) {
    deaf_clients_[client][node.value] += by(on);
  }
  void delay_clients(base::NodeId node, int64_t ms, bool on) {
    to_clients_[node.value].delay_ms += by(on) * ms;
  }
  void mute_connections(base::NodeId node, bool on) {
    to_clients_[node.value].mutes += by(on);
    to_clients_[node.value].epoch += on ? 1 : 0;
  }
  void refuse(double chance, bool on) { refusal_ += on ? chance : -chance; }
  // Only messages of up to `bytes` arrive.
  void limit(base::NodeId from, base::NodeId to, size_t bytes, bool on);
  // Of one kind of messages.
  void lose_kind(base::NodeId from, base::NodeId to, size_t kind, bool on) {
    lost_kinds_.at(kind)[from.value][to.value] += by(on);
  }
  void delay_kind(base::NodeId from, base::NodeId to, size_t kind, bool on) {
    late_kinds_.at(kind)[from.value][to.value] += by(on);
  }
  void lose(double chance, bool on) { loss_ += on ? chance : -chance; }
  void duplicate(double chance, bool on) { duplication_ += on ? chance : -chance; }
  // A part of the messages takes up to options.late_ms.
  void be_late(double chance, bool on) { late_ += on ? chance : -chance; }
  // Bytes a millisecond on each link between nodes; 0: any number.
  void set_width(int64_t bytes) { width_ = bytes; }
  int64_t width() const { return width_; }
  void set_distance(int64_t ms) { distance_ms_ = ms; }  // of all nodes from each other, one way
  void heal();

 private:
  using Pairs = std::array<std::array<int, kMaxNodes + 1>, kMaxNodes + 1>;
  struct ToClients {
    int64_t delay_ms = 0;
    int mutes = 0;
    int epoch = 0;
  };
  static int by(bool on) { return on ? 1 : -1; }
  int64_t draw_lateness();

  const Options& options_;
  base::Random random_;
  double loss_ = 0, duplication_ = 0, late_ = 0, refusal_ = 0;
  int64_t width_ = 0, distance_ms_ = 0;
  Pairs links_{}, dials_{};  // > 0: blocked
  std::array<Pairs, std::variant_size_v<paxos::Message>> lost_kinds_{}, late_kinds_{};
  std::array<std::array<int, kMaxNodes + 1>, kMaxClients> clients_{}, deaf_clients_{};
  std::array<std::array<size_t, kMaxNodes + 1>, kMaxNodes + 1> limits_{};  // 0: none
  std::array<ToClients, kMaxNodes + 1> to_clients_{};
};

}  // namespace holdfast::sim
