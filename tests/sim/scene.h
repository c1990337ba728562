// Scenes: combinations of options and faults that independent draws would almost never bring
// together. Three seeds in ten play one, with its numbers drawn.
#pragma once

#include <optional>

#include "lockcore/paxos/message.h"
#include "tests/sim/plan.h"

namespace holdfast::sim {

// Turns the plan into a scene, or leaves it as it is.
void draw_scene(Plan& plan);

// What nodes do in several messages, between which one of them may restart.
enum class Exchange : uint8_t { kPromise, kFetch, kSnapshot, kRead, kMembership };
// The exchange that goes on after this message.
std::optional<Exchange> exchange_of(const paxos::Message& message);

}  // namespace holdfast::sim
