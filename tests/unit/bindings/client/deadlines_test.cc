// What the error of a call that times out says about its outcome.
#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

TEST_CASE("deadlines: a membership change or a transfer may still take effect if it was sent") {
  const auto check = [](const RepeatableRequest& request, bool is_change) {
    for (const std::string_view leader : {"never found", "slow", "lost"}) {
      Script s;
      s.with([&](Effects& fx) { s.core.read(1, request, s.now, fx); });
      if (leader != "never found") s.settle_on("a:1");
      if (leader == "lost") s.cut("a:1");
      s.advance_with("a:1", 5100);
      REQUIRE(s.failure(1) == (leader == "slow" ? Code::timeout : Code::unavailable));
      const std::string& message = std::get<Failure>(s.outcome(1)).message;
      CAPTURE(message);
      CHECK(message.ends_with("may still take effect") == (is_change && leader != "never found"));
    }
  };
  using Kind = MemberRequest::Kind;
  for (const Kind kind :
       {Kind::add, Kind::promote, Kind::remove, Kind::update, Kind::raise_level}) {
    check(MemberRequest{kind, 2, {}}, /*is_change=*/true);
  }
  check(TransferRequest{2}, /*is_change=*/true);
  check(DescribeRequest{"l"}, /*is_change=*/false);
}

}  // namespace holdfast::client
