// Histograms: every value is in one bucket, the right one at both of its ends.
#include "lockcore/base/histogram.h"

#include <doctest/doctest.h>

#include <cstdint>

using holdfast::base::Histogram;

TEST_CASE("base: a histogram's bucket ends at its power of two, and includes it") {
  Histogram histogram;
  for (uint64_t value : {0, 1, 2, 3, 4, 5, 8, 9}) histogram.add(value);
  CHECK(histogram.count(0) == 2);  // 0, 1
  CHECK(histogram.count(1) == 1);  // 2
  CHECK(histogram.count(2) == 2);  // 3, 4
  CHECK(histogram.count(3) == 2);  // 5, 8
  CHECK(histogram.count(4) == 1);  // 9
  CHECK(histogram.total() == 8);
  CHECK(histogram.sum() == 32);
}

TEST_CASE("base: a histogram has room for the largest value, and adds up") {
  Histogram a, b;
  a.add(UINT64_MAX);
  b.add(uint64_t{1} << 63);
  a += b;
  CHECK(a.count(Histogram::kBuckets - 1) == 1);
  CHECK(a.count(Histogram::kBuckets - 2) == 1);
  CHECK(a.total() == 2);
}
