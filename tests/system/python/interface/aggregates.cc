// How programs that were written for libholdfast.so.0 fill and unpack its structs. To compile
// it is the test.
#include <holdfast/holdfast.h>

using namespace std::chrono_literals;

bool fill_and_unpack(const std::string& endpoint) {
  auto cell = holdfast::Cell::connect({{endpoint}, 5s, "report"});
  auto session = cell.open_session({.ttl = 10s, .reason = "report", .on_lost = [](auto&) {}});
  const auto both = session.acquire_all({{"a"}, {"b", {holdfast::Mode::shared, "reading"}}});
  cell.history({"a", true, 0, 1h, 10});
  cell.get("k", {true, false});
  cell.put("k", "v", {.lease = session.lease(), .guard = holdfast::Compare::absent("k")});
  cell.set_quota(false, "a", {1, 2, 3, 4}, "a reason");
  const holdfast::TxnOp get{holdfast::TxnOp::Kind::get, "k", "", "", false};
  const auto [succeeded, revision, results] = cell.txn({}, {get});
  const auto [key, value, created, changed, version, lease] = cell.put("k", "v");
  const auto [said, term, owner] = cell.leader("a").value();
  const auto [id, secret, ttl, deadline] = cell.open_lease(10s);
  const auto [token, until] = cell.acquire(id, "a", {}, 1s).value();
  return succeeded && changed > revision && token > term &&
         cell.quotas().at(0).limits == holdfast::QuotaLimits{.locks = 2};
}
