// The nearest known word to a mistyped one.
#include "lockcore/base/nearest.h"

#include <doctest/doctest.h>

using holdfast::base::nearest;

TEST_CASE("nearest: one slip of the fingers leads back to the word") {
  const std::vector<std::string> words{"id", "name", "data-dir", "listen"};
  CHECK(nearest("nmae", words) == "name");
  CHECK(nearest("data_dir", words) == "data-dir");
  CHECK(nearest("lisen", words) == "listen");
  CHECK(nearest("listens", words) == "listen");
  CHECK(nearest("id", words) == "id");
}

TEST_CASE("nearest: what is like none of the words leads nowhere") {
  const std::vector<std::string> words{"--id", "--join", "--http", "--listen"};
  CHECK(nearest("--bogus", words) == std::nullopt);
  CHECK(nearest("", words) == std::nullopt);
  CHECK(nearest("--id", {}) == std::nullopt);
  CHECK(nearest("HOLDFASTD_TTLX", {"HOLDFASTD_HTTP"}) == std::nullopt);
}
