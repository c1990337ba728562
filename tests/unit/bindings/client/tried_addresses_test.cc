// Which addresses of a host name a reconnect avoids.
#include "bindings/cpp/src/wire/tried_addresses.h"

#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

TEST_CASE("tried addresses: an endpoint's are avoided until a connection fails in another way") {
  using Texts = std::vector<std::string>;
  const Effects::Connect retry{.address = "name:1", .follows_timeout = true};
  TriedAddresses tried;
  for (const char* address : {"a", "b", "a"}) tried.on_reached("name:1", address);
  tried.on_reached("other:1", "c");
  CHECK(tried.on_connect(retry) == Texts{"b", "a"});
  CHECK(tried.on_connect({.address = "name:1"}).empty());
  CHECK(tried.on_connect(retry).empty());
  CHECK(tried.on_connect({.address = "other:1", .follows_timeout = true}) == Texts{"c"});

  for (int i = 0; i < 100; ++i) tried.on_reached("name:1", std::to_string(i));
  CHECK(tried.on_connect(retry).size() == TriedAddresses::kMaxEntries);
}

TEST_CASE("tried addresses: the core says whether a connection follows a timeout") {
  Script s({"name:1"}, /*request_timeout_ms=*/60'000);
  s.with([&](Effects& fx) { s.core.read(1, DescribeRequest{"l"}, s.now, fx); });
  s.accept_all();
  s.advance(kDeadConnection.ms_floor() + 200);
  REQUIRE(s.connecting.size() == 1);
  const ConnectionId second = s.connecting[0].first;
  s.refuse("name:1");
  s.advance(200);
  REQUIRE(s.connecting.size() == 1);
  CHECK(s.after_timeouts == std::set{second});
}

}  // namespace holdfast::client
