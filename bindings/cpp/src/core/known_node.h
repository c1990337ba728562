// KnownNode: what the router knows of one address, and the state of its connection there.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cpp/src/core/messages.h"
#include "bindings/cpp/src/core/numbers.h"
#include "bindings/cpp/src/core/patience.h"

namespace holdfast::client {

constexpr uint32_t kNoNode = ~uint32_t{0};  // instead of an index

// A cell, as one of its nodes has shown it.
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
  // From when on an answer to a status question is due. kNever: none is under way.
  base::Instant owes_since() const { return std::min(asked ? asked_at : base::kNever, wait_until); }
  // The transport doesn't say which of the relays that were asked has made the connection. A node
  // before 0.6.0 doesn't count: see Router::ping_relays().
  bool may_be_relayed_by(uint32_t relay) const {
    return relaying.route == Route::kRelayed && std::ranges::count(relaying.asked, relay) > 0;
  }

  std::string address;
  // Stands for the member that the cell lists at this address, while another member answers
  // there: the two have moved, or the client's tunnel has that address. Never dialled directly.
  bool is_displaced = false;
  bool keep = true;  // it was configured, or is a member as far as is known

  // As it said itself.
  uint64_t id = 0;  // 0: not yet known
  ShownCell cell;
  Ticket ticket;             // that it gave as the leader, and that is still unused
  uint32_t names = kNoNode;  // as the leader, during this search
  bool claims_lead = false;  // of a cell that isn't the client's so far
  bool is_eligible = false;  // the client may use its cell (cell_choice.h)

  // The connection.
  State state = State::kIdle;
  ConnectionId connection = 0;  // 0 unless connecting or up
  bool is_detour = false;       // the last connection was to go through another node
  bool is_trusted = false;      // to pass calls on
  bool is_mid_answer = false;   // the last that came was a part of a large answer
  uint32_t turn = 0;            // at which address of its name a dial begins
  Patience patience;

  // The nodes that pass calls on to this one, by their indexes.
  struct Relaying {  // of the present connection
    std::vector<uint32_t> asked;
    base::Instant next_at = base::kNever;  // one more is asked then; kNever: none is needed
    bool only_local = false;               // see Core::on_needs_relay
    bool waits_for_naming = false;         // none is asked unless others name it as the leader
    Route route = Route::kDirect;          // once it is up
  } relaying = {};
  std::vector<uint32_t> failed_relays = {};  // since this node last answered; the newest last

  // Status questions on it.
  bool asked = false;                       // one that doesn't wait for news is under way
  base::Instant asked_at;                   // the oldest of them
  bool answered = false;                    // an earlier one was answered
  uint64_t seen_news = 0;                   // see StatusRequest; 0: the node can't wait for news
  base::Instant wait_until = base::kNever;  // a question waits for news there
  base::Instant ping_at = base::kNever;     // if it still waits then, ask whether the node lives

  // Failures.
  base::Instant failed_at;
  base::Instant retry_at;  // while backing off
  base::Duration backoff;
  bool is_absent = false;          // the last connection ended without any answer
  bool was_silent = false;         // the last connection was overdue
  bool was_mute = false;           // although something had accepted it
  std::string last_error;          // why it couldn't be reached; empty: it could
  std::string earlier_error;       // the same, but kept until the node has answered
  std::string stranger;            // says which other cell answered here; empty: none did
  std::optional<Failure> refusal;  // how the last attempt ended, if TLS or a ban ended it
};

}  // namespace holdfast::client
