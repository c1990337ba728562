// Router: which nodes there are, which of them leads, and how to find that out quickly.
//
// With no leader known and somebody in need of one, it seeks: every 20 to 50 ms it connects to the
// nodes that it isn't connected to and asks all others for their status, all at once, until one
// says that it is the active leader. A follower's hint is followed at once, without a round.
//
// A member's address is the one that the nodes dial. On the client's side it may belong to another
// cell, with the same node ids. So the first thing on every connection is a status question. A node
// at a learnt address counts only if it shows the cell of a given node, or the cell that has served
// this client so far. Otherwise the router hangs up, and asks a node that counts to pass calls on.
//
// Thousands of clients seek at once after a failover, and could keep the nodes from electing. So a
// client whose questions wait in a queue asks less often. And it gives a silent connection more
// time, as it does when its leases can spare some: a new one costs a TLS handshake.
//
// A leader may also fall silent with its connection open (a stopped process, a cut cable). When
// something waits and nothing was heard for a while, the leader is asked for its status; if that
// goes unanswered too, seeking begins, and what lies with the silent node stays there until another
// one leads. A slow answer is thus never taken for a failure.
//
// The nodes that a client was given may all leave the cell one day, and the last of them goes soon
// after it has handed over. So the client knows the members in time: whoever leads is asked for
// them once it has answered something, and again when a renewal's answer tells of a newer
// membership.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cpp/src/core/messages.h"
#include "lockcore/base/random.h"
#include "lockcore/base/time.h"

namespace holdfast::client {

// Nothing was heard for this long although something waits for an answer: ask whether it lives.
constexpr base::Duration kPatience = base::Duration::from_ms(400);
// The same when only queued acquires wait, whose answers may take for ever.
constexpr base::Duration kQueuedPatience = base::Duration::from_ms(2000);
// How long the question may go unanswered.
constexpr base::Duration kPingWait = base::Duration::from_ms(200);
constexpr base::Duration kMinPingWait = base::Duration::from_ms(50);
constexpr base::Duration kMinRound = base::Duration::from_ms(20);
constexpr base::Duration kMaxRound = base::Duration::from_ms(50);
constexpr base::Duration kMinBackoff = base::Duration::from_ms(20);
constexpr base::Duration kMaxBackoff = base::Duration::from_ms(500);
constexpr base::Duration kMaxBackoffBesideLiving = base::Duration::from_ms(200);
constexpr base::Duration kConnectTimeout = base::Duration::from_ms(2000);
// A connection whose status question goes unanswered for this long is made anew.
constexpr base::Duration kDeadConnection = base::Duration::from_ms(3000);
// The same while others name that node as the leader: leases may be waiting for it.
constexpr base::Duration kDeafToLeader = base::Duration::from_ms(500);
// So many times the delay of an answer is added to the pause between rounds, up to a limit.
constexpr int64_t kSlackPerDelay = 8;
constexpr base::Duration kMaxSlack = base::Duration::from_ms(1000);
// So many times that slack is added to the time that a node gets to connect or to answer.
constexpr int64_t kPatiencePerSlack = 8;
// A node gets at least this part of the time that leases and calls have left, up to a limit.
constexpr int64_t kSpareParts = 3;
constexpr base::Duration kMaxSpare = base::Duration::from_ms(5000);
constexpr size_t kMaxNodes = 32;
// Hints followed in a row without an answer from a leader: two confused nodes can't play ping-pong.
constexpr int kMaxHops = 2;

// A cell's id as people see it: 16 hex digits.
std::string cell_text(uint64_t cell);

class Router {
 public:
  struct Node {
    enum class State : uint8_t { kIdle, kConnecting, kUp, kBackingOff };
    std::string address;
    // Stands for the member that the cell lists at this address, while another member answers
    // there: the two have moved, or the client's tunnel has that address. Never dialled directly.
    bool is_displaced = false;
    uint64_t id = 0;    // as it said itself; 0: not yet known
    uint64_t cell = 0;  // the same
    bool keep = true;   // it was configured, or is a member as far as is known
    State state = State::kIdle;
    ConnectionId connection = 0;  // 0 unless connecting or up
    base::Instant since;          // of the connecting
    base::Instant retry_at;       // while backing off
    base::Duration backoff;
    bool asked = false;                      // a status question is under way on `connection`
    base::Instant asked_at;                  // the oldest of them
    bool answered = false;                   // an earlier one was answered there
    std::optional<base::Duration> quickest;  // of its answers
    base::Duration delay;                    // of the last one, beyond that
    std::string last_error;                  // why it couldn't be reached; empty: it could
    std::string stranger;    // says which other cell answered at this address; empty: none did
    bool is_detour = false;  // the last connection was to go through another node
    std::optional<Failure> refusal;  // how the last attempt ended, if TLS or a ban ended it
  };
  // What waits for the leader's answers.
  struct Load {
    bool ordinary = false;
    bool queued = false;
  };

  Router(const std::vector<std::string>& endpoints, base::Random& random);

  // -- what is known ------------------------------------------------------------------------------
  ConnectionId leader() const;                // 0: none, or it hasn't shown its cell yet
  const std::string& leader_address() const;  // empty: none
  ConnectionId anybody() const;               // to a node that is reached; 0: none is
  uint64_t config_version() const { return config_version_; }  // of the members that it knows
  const std::vector<Node>& nodes() const { return nodes_; }
  // The node has answered on its present connection, and is of a cell that the client was given.
  bool counts(uint32_t node) const;
  bool was_given(uint32_t node) const { return node < configured_; }
  std::optional<uint32_t> node_of(ConnectionId connection) const;
  // "127.0.0.1:7421: connection refused; ...": what stands in the way of finding a leader.
  std::string complaint(base::Instant now) const;

  // Why waiting won't help: the leader, or every given node that is reached, turns this client
  // away.
  std::optional<Failure> refusal() const;

  // -- events -------------------------------------------------------------------------------------
  // Somebody needs a leader. Does nothing if there is one or one is sought.
  void seek(base::Instant now, Effects& fx);
  // Nobody needs a leader any more.
  void rest() { seeking_ = false; }
  // A lease or a call needs the leader by then. kNever: there is no lease.
  void set_needed_by(base::Instant when) { needed_by_ = when; }
  void on_connected(ConnectionId connection, base::Instant now);
  void on_disconnected(ConnectionId connection, const std::string& why, base::Instant now);
  void on_turned_away(ConnectionId connection, const Failure& why, base::Instant now);
  void on_asked(uint32_t node, base::Instant now);
  // False: it leads another cell than the one that was known so far, and is followed.
  bool on_status(uint32_t node, const StatusResponse& status, const Load& load, base::Instant now,
                 Effects& fx);
  void on_not_leader(ConnectionId connection, const base::Error& error, base::Instant now,
                     Effects& fx);
  // The leader has no majority, or refuses for another reason of its own: look around.
  void on_unavailable(ConnectionId connection);
  // Something was sent to the leader that should be answered, or its silence noticed, within
  // `patience`.
  void on_sent(base::Duration patience, base::Instant now);
  void on_heard(ConnectionId connection, base::Instant now);
  // An answer of the leader's named this version of the membership.
  void on_config(uint64_t version);
  void on_timer(const Load& load, base::Instant now, Effects& fx);
  base::Instant next_timer() const;
  // The nodes to be asked for their status; the core sends the questions.
  std::vector<uint32_t> take_questions() { return std::exchange(questions_, {}); }

  // Everybody, for a survey of the cell: connects to whom it isn't connected to.
  uint32_t add_node(const std::string& address, bool is_displaced = false);
  // The node of this id in this cell (0: in whichever) if it is reached, else that of this address,
  // which is added.
  uint32_t find(uint64_t id, const std::string& address, uint64_t cell = 0);
  void connect(uint32_t node, base::Instant now, Effects& fx);
  // Every connection is given up: the end.
  void close_all(Effects& fx);

  void check_invariants() const;

 private:
  static constexpr uint32_t kNone = ~uint32_t{0};

  uint32_t find_and_keep(uint64_t id, const std::string& address, uint64_t cell);
  void round(base::Instant now, Effects& fx);
  void fail(Node& node, const std::string& why, base::Instant now);
  void drop_silent(Node& node, const std::string& why, base::Instant now, Effects& fx);
  bool is_own_cell(uint64_t cell) const;
  bool admit(uint32_t node, const StatusResponse& status, base::Instant now, Effects& fx);
  void take_hint(uint64_t id, const std::string& address, base::Instant now, Effects& fx);
  void follow(uint32_t node, base::Instant now);
  void lose_leader();
  void ask_leader();
  void learn_members(const StatusResponse& status);
  bool any_up() const;
  void note_delay(Node& node, base::Instant now);
  base::Instant deadline(base::Instant since, base::Duration limit) const;
  base::Instant hint_until() const;
  void check_leader(const Load& load, base::Instant now);

  base::Random& random_;
  std::vector<Node> nodes_;
  std::vector<uint32_t> questions_;
  uint32_t leader_ = kNone;
  uint32_t named_ = kNone;      // as the leader, by the last follower that answered
  size_t configured_ = 0;       // the first of nodes_, which are never forgotten
  bool members_known_ = false;  // as the present leader knows them
  uint64_t config_version_ = 0;
  uint64_t cell_ = 0;         // of the last active leader; 0: not yet known
  uint64_t given_cell_ = 0;   // of the configured node that was the last to answer
  base::Ballot best_ballot_;  // the highest that an active leader named; never an older one again
  int hops_ = 0;
  bool seeking_ = false;
  base::Instant next_round_;
  base::Instant last_round_;
  base::Duration slack_;  // 0 unless the nodes are crowded
  base::Instant needed_by_ = base::kNever;
  ConnectionId last_connection_ = 0;

  // The watch on the leader's silence.
  base::Instant last_heard_;
  base::Instant check_at_ = base::kNever;
  base::Instant ping_until_ = base::kNever;  // kNever: not asked
  base::Duration patience_ = kPatience;      // the least of what was sent since the last check
  bool sent_since_check_ = false;
};

}  // namespace holdfast::client
