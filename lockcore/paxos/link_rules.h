// The rules for which connection carries a message between nodes, and which messages take priority.
// The daemon and the simulator both follow them. Safety doesn't depend on them.
#pragma once

#include <cstdint>
#include <optional>
#include <variant>

#include "lockcore/base/mutant.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos {

// The state of a connection on which both nodes have admitted each other, from worst to best.
enum class ConnectionState : uint8_t { kDown, kSilent, kWorking };

// Two nodes each open a connection to the other. A node sends on its outgoing connection, unless
// the incoming one is in a better state. So one working connection is enough.
inline bool sends_on_accepted(ConnectionState dialled, ConnectionState accepted) {
  return accepted > dialled && !HF_MUTANT(links_carry_one_way);
}

// Returns the message to send ahead of the queue if `message` would have to wait in it, or nullopt.
// A confirm round (P8) must not wait for values, fetches or snapshots.
inline std::optional<Message> sent_ahead(const Message& message) {
  if (std::holds_alternative<HeartbeatReply>(message)) return message;
  const auto* beat = std::get_if<Heartbeat>(&message);
  if (beat == nullptr || HF_MUTANT(heartbeat_behind_bulk)) return std::nullopt;
  // Omit chosen_upto, or the follower would fetch the entries that this heartbeat has overtaken.
  return Heartbeat{beat->ballot, {}, beat->confirm};
}

// Whether `message` must also be queued, because it says more than the copy that was sent ahead.
inline bool also_keeps_its_place(const Message& message) {
  return std::holds_alternative<Heartbeat>(message);
}

}  // namespace holdfast::paxos
