// The memory for a connection's large results.
#include "daemon/http/result_space.h"

#include <doctest/doctest.h>

#include <optional>

namespace holdfast::daemon::http {

TEST_CASE("result space: only a single result may exceed it") {
  ResultSpace space;
  std::optional<ResultSpace::Share> first(std::in_place, space);
  ResultSpace::Share second(space), third(space);
  CHECK(first->try_grow_to(2 * kResultSpaceBytes));
  CHECK(!second.try_grow_to(1));
  first.reset();
  CHECK(second.try_grow_to(kResultSpaceBytes - 1));
  CHECK(third.try_grow_to(1));
  CHECK(!third.try_grow_to(2));
}

TEST_CASE("result space: requests get it in their order, and no newcomer overtakes them") {
  kj::EventLoop loop;
  kj::WaitScope scope(loop);
  ResultSpace space;
  std::optional<ResultSpace::Share> holder(std::in_place, space), leaver(std::in_place, space);
  ResultSpace::Share large(space), small(space), newcomer(space);
  CHECK(holder->try_grow_to(kResultSpaceBytes / 2));
  auto left = leaver->wait_for(kResultSpaceBytes);
  auto large_granted = large.wait_for(kResultSpaceBytes - 1);
  auto small_granted = small.wait_for(1);
  CHECK(!newcomer.try_grow_to(1));
  leaver.reset();
  CHECK(!small_granted.poll(scope));
  holder.reset();
  CHECK(large_granted.poll(scope));
  CHECK(small_granted.poll(scope));
  CHECK(large.try_grow_to(kResultSpaceBytes - 1));
}

}  // namespace holdfast::daemon::http
