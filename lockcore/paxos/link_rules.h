// The rules by which a driver's links carry messages: on which connection, and which ones first.
// The daemon and the simulator both follow them. Safety depends on neither.
#pragma once

#include <cstdint>
#include <optional>
#include <variant>

#include "lockcore/base/mutant.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos {

// Of a connection on which both nodes have admitted each other. A later value is better.
enum class ConnectionState : uint8_t { kDown, kSilent, kWorking };

// Two nodes dial each other. Each sends on the connection that it has dialled, unless the peer's is
// better. So one working connection is enough.
inline bool sends_on_accepted(ConnectionState dialled, ConnectionState accepted) {
  return accepted > dialled && !HF_MUTANT(links_carry_one_way);
}

// What is sent at once if this message would have to wait behind others; nullopt: nothing. A
// confirm round (P8) must not wait for values, fetches or snapshots.
inline std::optional<Message> sent_ahead(const Message& message) {
  if (std::holds_alternative<HeartbeatReply>(message)) return message;
  const auto* beat = std::get_if<Heartbeat>(&message);
  if (beat == nullptr || HF_MUTANT(heartbeat_behind_bulk)) return std::nullopt;
  // If it said what is chosen, the follower would fetch the very entries that it has passed.
  return Heartbeat{beat->ballot, {}, beat->confirm};
}

// The message says more than the copy that was sent ahead.
inline bool also_keeps_its_place(const Message& message) {
  return std::holds_alternative<Heartbeat>(message);
}

}  // namespace holdfast::paxos
