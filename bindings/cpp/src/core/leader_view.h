// LeaderView: which endpoint the router takes for the leader, and on what evidence.
#pragma once

#include <cstdint>

#include "bindings/cpp/src/core/connection.h"

namespace holdfast::client {

class LeaderView {
 public:
  enum class State : uint8_t {
    kUnknown,
    kHinted,     // another node has named it, and the router must still ask for its status
    kReported,   // another node has named it, and a pending long poll will bring its status
    kConfirmed,  // its own status says that it leads, and lists the members
    kDoubted,    // it led, but is unresponsive; its connection may be the endpoint's overdue one
  };

  LeaderView() = default;
  LeaderView(State state, uint32_t node) : state_(state), node_(node) {}

  bool is(State state) const { return state_ == state; }
  // A hinted, reported or confirmed leader is followed: calls go to it once it has shown its cell.
  bool is_following() const { return followed() != kNoNode; }
  // These return kNoNode in the other states.
  uint32_t followed() const { return is(State::kDoubted) ? kNoNode : node_; }
  uint32_t doubted() const { return is(State::kDoubted) ? node_ : kNoNode; }

 private:
  State state_ = State::kUnknown;
  uint32_t node_ = kNoNode;
};

}  // namespace holdfast::client
