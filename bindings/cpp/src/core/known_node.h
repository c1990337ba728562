// KnownNode: what the router knows about one address, and the state of its connection to it.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cpp/src/core/messages.h"
#include "bindings/cpp/src/core/numbers.h"
#include "bindings/cpp/src/core/patience.h"

namespace holdfast::client {

constexpr uint32_t kNoNode = ~uint32_t{0};  // an invalid node index

// A cell, as described by the status response of one of its nodes.
struct ShownCell {
  uint64_t id = 0;  // 0: not yet known
  uint64_t revision = 0;
  base::Ballot ballot;
  uint64_t config_version = 0;
  std::vector<Member> members;
  bool has_leader = false;
  base::FeatureLevel level = {};

  bool lists(const std::string& address) const {
    return std::ranges::find(members, address, &Member::address) != members.end();
  }
};

struct KnownNode {
  enum class State : uint8_t { kIdle, kConnecting, kUp, kBackingOff };

  bool is_shown() const { return state == State::kUp && answered; }
  bool is_waiting() const { return wait_until != base::kNever; }
  // When the response to a pending status request became or becomes due. kNever: none is pending.
  base::Instant owes_since() const { return std::min(asked ? asked_at : base::kNever, wait_until); }
  // Whether `relay` may carry this connection. The transport doesn't report which of the requested
  // relays succeeded. Relays older than 0.6.0 are excluded: see Router::ping_relays().
  bool may_be_relayed_by(uint32_t relay) const {
    return relaying.route == Route::kRelayed && std::ranges::count(relaying.asked, relay) > 0;
  }

  std::string address;
  // True if this entry is for the member that the cell lists at `address`, but a different member
  // responds there, because nodes have moved or a tunnel uses the address. It needs a relay.
  bool is_displaced = false;
  bool keep = true;  // a configured endpoint, or believed to be a member

  // What the node reported in its last status response.
  uint64_t id = 0;  // 0: not yet known
  ShownCell cell;
  Ticket ticket;             // an unused ticket that it issued as the leader
  uint32_t names = kNoNode;  // the node that it has named as the leader in this search
  bool claims_lead = false;  // it leads a cell other than the client's current one
  bool is_eligible = false;  // the client may use its cell (cell_choice.h)

  // The connection.
  State state = State::kIdle;
  ConnectionId connection = 0;  // 0 unless connecting or up
  bool is_detour = false;       // the last connection attempt used only relays
  bool is_trusted = false;      // the node may be used as a relay
  bool is_mid_answer = false;   // a large response has partly arrived
  uint32_t turn = 0;            // selects the resolved address that a dial tries first
  Patience patience;

  // The relays that were asked to forward calls to this node, as node indexes.
  struct Relaying {  // for the current connection
    std::vector<uint32_t> asked;
    base::Instant next_at = base::kNever;  // when to ask another relay; kNever: none is needed
    bool only_local = false;               // see Core::on_needs_relay
    bool waits_for_naming = false;         // use a relay only if this node is named as the leader
    Route route = Route::kDirect;          // valid once connected
  } relaying = {};
  std::vector<uint32_t> failed_relays = {};  // since this node last responded; newest last

  // Status requests on the current connection.
  bool asked = false;      // a request other than a long poll is pending
  base::Instant asked_at;  // when the oldest such request was sent
  bool answered = false;   // the node has responded on this connection
  uint64_t seen_news = 0;  // see StatusRequest; 0: the node doesn't support long polls
  base::Instant wait_until = base::kNever;  // when the pending long poll times out
  base::Instant ping_at = base::kNever;  // when to ping the node if its long poll is still pending

  // Failures.
  base::Instant failed_at;
  base::Instant retry_at;  // while backing off
  base::Duration backoff;
  bool is_absent = false;          // the last connection closed without any response
  bool was_silent = false;         // the last connection was overdue
  bool was_mute = false;           // the overdue connection had been established
  std::string last_error;          // why the node is unreachable; empty if it isn't
  std::string earlier_error;       // like last_error, but kept until the node responds
  std::string stranger;            // describes the wrong cell that responded here, if any
  std::optional<Failure> refusal;  // set if TLS or a ban rejected the last attempt
};

}  // namespace holdfast::client
