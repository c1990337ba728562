// Large commands wait, and are no other client's problem.
#include "lockcore/node/batcher.h"

#include <doctest/doctest.h>

namespace holdfast::node {
namespace {

locks::Command command_of(uint64_t client, uint64_t number, size_t bytes) {
  locks::SetHoldValue body;
  body.value.assign(bytes, 'v');
  return {{{client}, number, number, {}}, std::move(body)};
}

std::vector<uint64_t> sealed_numbers(Batcher& batcher) {
  std::vector<uint64_t> numbers;
  for (const locks::Command& command : batcher.seal(0, 0).commands)
    numbers.push_back(command.op.number);
  batcher.check_invariants();
  return numbers;
}

}  // namespace

TEST_CASE("batcher: others' small commands pass a large one that waits, its client's own don't") {
  Batcher batcher;
  batcher.proposed({{1}, {}, {}, base::kMaxBytesInFlight});
  batcher.add(command_of(1, 10, 60'000));
  batcher.add(command_of(1, 11, 1));
  batcher.add(command_of(2, 20, 1));
  CHECK(sealed_numbers(batcher) == std::vector<uint64_t>{20});
  CHECK_FALSE(batcher.ready());

  REQUIRE(batcher.take_proposed({1}));
  batcher.add(command_of(2, 21, 1));
  CHECK(sealed_numbers(batcher) == std::vector<uint64_t>{10, 11, 21});
}

TEST_CASE("batcher: when the queue is full of large commands, small ones are still taken") {
  Batcher batcher;
  const locks::Command large = command_of(1, 1, base::kMaxPendingBytes / 16);
  for (int i = 0; i < 16; ++i) {
    REQUIRE(batcher.has_room_for(large));
    batcher.add(locks::Command(large));
  }
  CHECK_FALSE(batcher.has_room_for(large));
  CHECK(batcher.has_room_for(command_of(2, 1, 1)));
}

}  // namespace holdfast::node
