// Connections: what lies between programs that use the client library and the nodes.
//
// A connection is TCP's: what is sent arrives in order, late if packets are lost, or never, once
// the connection is broken; each end hears of that in its own time. Calls have the meaning that
// Cap'n Proto gives them: answered in any order; dropped by the caller or with the connection,
// which ends the notification and never what the call asked for.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "bindings/cpp/src/core/messages.h"
#include "tests/sim/cluster.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class Connections;

// Before a node's address: a tunnel to that node, whatever is at the address itself.
constexpr const char* kTunnel = "tunnel-";

// Where a connection leads.
enum class Way : uint8_t {
  kDirect,
  // To a node of an unrelated cell. It has the id of the member, and leads when the member does.
  // Oracle: a client sends it nothing but status questions, and has it pass no calls on.
  kOtherCell,
  kStray,   // the same, but a cell of one that has the address of a node that is down
  kDetour,  // only through a relay
};

// The link between one client's machine and all nodes. Its connections take turns, piece by piece.
// Oracle: the client doesn't hang up on a leader while their bulk is moving (G11).
struct ClientLink {
  int64_t width = 0;        // bytes a millisecond, in each direction; 0: any number
  int64_t distance_ms = 0;  // one way
  bool hides_progress =
      false;  // as a node in between does: an answer arrives at once, or not at all
  int64_t up_free_at = 0;
  int64_t down_free_at = 0;
};

// The end at the client. Nothing comes any more after on_disconnected(), or after its close().
class ConnectionEvents {
 public:
  virtual void on_connected(client::ConnectionId connection, client::Route route) = 0;
  virtual void on_needs_relay(client::ConnectionId connection) = 0;
  virtual void on_progress(client::ConnectionId connection) = 0;
  virtual void on_disconnected(client::ConnectionId connection, const std::string& why) = 0;
  virtual void on_response(client::RequestId request, const client::Response& response) = 0;

 protected:
  ~ConnectionEvents() = default;
};

class Connection : public std::enable_shared_from_this<Connection> {
 public:
  Connection(Connections& network, std::weak_ptr<ConnectionEvents> client, uint32_t host,
             client::ConnectionId id, Machine& machine, std::string address, Way way)
      : network_(network),
        client_(std::move(client)),
        host_(host),
        id_(id),
        machine_(machine),
        address_(std::move(address)),
        way_(way) {}
  // As the library's transport: the dial races with the relays that the core names.
  void begin();
  void begin_beside(const Connection& other);                // a lifeline takes the other one's way
  void ask_relay(const std::shared_ptr<Connection>& relay);  // null: there is none
  void send(client::RequestId request, const client::Request& body);
  void drop(client::RequestId request);
  // The node hears of it after all that was sent before.
  void close();
  // The client's machine is gone, and says nothing about it.
  void vanish();

  // Broken underneath both. `silently`: they find out seconds later.
  void cut(const std::string& why, bool silently);
  bool over() const { return broken_; }
  uint32_t host() const { return host_; }
  base::NodeId node() const { return machine_.id(); }

 private:
  struct Unsent {
    int64_t bytes = 0;
    std::function<void()> what;
  };
  struct Pipe {
    std::deque<Unsent> unsent;  // they wait for a thin link
    int64_t last_at = 0;
    std::deque<std::function<void()>> in_flight;
  };
  bool is_connecting() const { return !broken_ && !is_accepted_ && !client_.expired(); }
  void dial();
  void dial_through(const std::shared_ptr<Connection>& relay);
  void make_room_for(const Connection& rider);
  void need_relay();
  void accept();
  void end_attempt();
  bool is_cut_off_from(const Machine& other) const;
  void end_riders(bool silently);
  bool is_blocked(const Pipe& pipe) const;
  int64_t lateness(const Pipe& pipe) const;
  void transfer(Pipe& pipe, std::function<void()> what, size_t bytes = 0);
  void send_piece(Pipe& pipe);
  void propagate(Pipe& pipe, std::function<void()> what);
  void arrive(Pipe& pipe);
  void take(client::RequestId request, const client::Request& body);
  void answer(client::RequestId request, client::Response response);
  void answer_as_stray(client::RequestId request);
  void wait_for_news(client::RequestId request, uint64_t seen, int64_t until);
  void end_at_node();
  void tell_disconnected(const std::string& why, int64_t delay_ns);

  Connections& network_;
  std::weak_ptr<ConnectionEvents> client_;  // empty: it has closed
  const uint32_t host_;
  const client::ConnectionId id_;
  Machine& machine_;
  const std::string address_;
  Way way_;
  int attempts_ = 0;  // to connect, that are under way
  bool may_ask_relay_ = true;
  bool awaits_relay_ = false;
  bool is_lifeline_ = false;  // through a relay, it is a connection of its own to that node
  bool is_replaced_ = false;  // by its relay
  bool is_accepted_ = false;
  int epoch_ = 0;                                  // see Network::epoch()
  std::shared_ptr<Connection> relay_;              // its node passes this connection's calls on
  std::vector<std::weak_ptr<Connection>> riders_;  // the reverse
  uint64_t process_ = 0;                           // of the machine; 0: not connected yet
  uint64_t name_ = 0;                              // as the node knows it
  bool broken_ = false;                            // nothing arrives any more at either end
  bool unheard_ = false;  // and the client hears of that only if it sends something
  Pipe to_node_, to_client_;
  std::map<client::RequestId, node::ClientRef> calls_;  // at the node, not answered yet
};

class Connections {
 public:
  Connections(World& world, Cluster& cluster);
  std::shared_ptr<Connection> open(std::weak_ptr<ConnectionEvents> client, uint32_t host,
                                   client::ConnectionId id, const std::string& dialled, Way way);
  // Those of this client with this node.
  void cut(uint32_t host, base::NodeId node, bool silently);
  ClientLink& link_of(uint32_t host) { return links_.at(host); }
  void set_stray(base::NodeId node) { stray_ = node; }

 private:
  friend class Connection;
  int64_t delay();
  bool is_there(const std::string& address, base::NodeId node) const;
  int64_t draw_ns(uint64_t low_ns, uint64_t high_ns) {
    return static_cast<int64_t>(random_.between(low_ns, high_ns));
  }
  int64_t until_noticed(bool silently);
  void on_end(base::NodeId node);

  World& world_;
  Cluster& cluster_;
  base::Random random_;
  std::vector<std::weak_ptr<Connection>> connections_;
  uint64_t last_name_ = 0;
  std::array<ClientLink, kMaxClients> links_{};
  base::NodeId stray_;  // see Way::kStray
};

}  // namespace holdfast::sim
