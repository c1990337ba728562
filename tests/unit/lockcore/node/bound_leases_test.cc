// BoundLeases: leases that end with their connection.
#include "lockcore/node/bound_leases.h"

#include <doctest/doctest.h>

using namespace holdfast;
using base::LeaseId;
using node::BoundLeases;

TEST_CASE("bound leases: a lease ends with the connection of its last renewal") {
  BoundLeases bound;
  bound.bind(LeaseId{1}, 7);
  bound.bind(LeaseId{2}, 7);
  bound.bind(LeaseId{1}, 8);
  CHECK(bound.take(7) == BoundLeases::Leases{LeaseId{2}});
  CHECK(bound.take(7).empty());
  CHECK(bound.take(8) == BoundLeases::Leases{LeaseId{1}});
}

TEST_CASE("bound leases: nothing is kept of leases that have ended") {
  // Why: a connection may live for months, and open and close a lease every second.
  BoundLeases bound;
  for (uint64_t id = 1; id <= 1000; ++id) {
    bound.bind(LeaseId{id}, 7);
    bound.remove(LeaseId{id});
  }
  CHECK(bound.size() == 0);
  CHECK(bound.take(7).empty());
}
