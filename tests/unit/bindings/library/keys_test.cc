// KeyObserver, and the transactions of a session. Python's tests have the faults.
#include <doctest/doctest.h>
#include <holdfast/holdfast.h>

#include <future>
#include <optional>
#include <vector>

#include "tests/unit/bindings/library/test_node.h"

namespace holdfast {

namespace {

struct KeysTest {
  // The future has the error's code, or nullopt if the call succeeds or the observer is closed.
  template <class T>
  static std::pair<Callback<T>, std::future<std::optional<Code>>> expect_code() {
    auto code = std::make_shared<std::promise<std::optional<Code>>>();
    return {[code](const std::optional<T>&, const Error* error) {
              code->set_value(error != nullptr ? std::optional(error->code()) : std::nullopt);
            },
            code->get_future()};
  }

  TestNode node;
  Cell cell = Cell::connect({.endpoints = {node.endpoint()}});
};

}  // namespace

TEST_CASE_FIXTURE(KeysTest, "keys: an observer reports all keys, and then only the changed ones") {
  cell.put("p/kept", "");
  cell.put("p/removed", "");
  KeyObserver observer = cell.observe_keys("p/");
  CHECK(observer.next().value().size() == 2);
  cell.remove("p/removed");
  cell.put("p/added", "1");
  const KeyValue added = cell.put("p/added", "2");
  const std::vector<KeyChange> changes = observer.next().value();
  REQUIRE(changes.size() == 2);
  CHECK(changes[0].pair == added);
  CHECK(changes[1].key == "p/removed");
  CHECK_FALSE(changes[1].pair);
  observer.close();
  CHECK_FALSE(observer.next());
}

TEST_CASE_FIXTURE(KeysTest, "keys: one call waits on an observer, until its last copy is gone") {
  std::optional<KeyObserver> observer = cell.observe_keys("p/");
  CHECK(observer->next().value().empty());
  auto [first, first_code] = expect_code<std::vector<KeyChange>>();
  auto [second, second_code] = expect_code<std::vector<KeyChange>>();
  observer->next_async(first);
  observer->next_async(second);
  CHECK(second_code.get() == Code::invalid_argument);
  observer.reset();
  REQUIRE(first_code.wait_for(std::chrono::seconds(20)) == std::future_status::ready);
  CHECK(first_code.get() == std::nullopt);
}

TEST_CASE_FIXTURE(KeysTest, "keys: closing a session fails its sent and its queued transactions") {
  Session session = cell.open_session();
  auto [sent, sent_code] = expect_code<TxnResult>();
  auto [queued, queued_code] = expect_code<TxnResult>();
  node.freeze();
  session.txn_async({}, {TxnOp::put("sent", "")}, {}, sent);
  session.txn_async({}, {TxnOp::put("queued", "")}, {}, queued);
  session.close_async({});
  CHECK(sent_code.get() == Code::lease_lost);
  CHECK(queued_code.get() == Code::lease_lost);
  node.thaw();
  CHECK_FALSE(cell.get("queued"));
}

TEST_CASE_FIXTURE(KeysTest, "keys: closing the cell fails a long queue of transactions") {
  Session session = cell.open_session();
  node.freeze();
  for (int i = 0; i < 50'000; ++i) session.txn_async({}, {TxnOp::put("k", "")}, {}, {});
  auto [last, last_code] = expect_code<TxnResult>();
  session.txn_async({}, {TxnOp::put("k", "")}, {}, last);
  node.thaw();
  cell.close();
  CHECK(last_code.get().has_value());
}

TEST_CASE_FIXTURE(KeysTest, "keys: a session's oversized transaction fails without the cell") {
  Session session = cell.open_session();
  node.freeze();
  auto [done, code] = expect_code<TxnResult>();
  session.txn_async({}, {TxnOp::put("k", std::string(70'000, 'x'))}, {}, done);
  const bool has_failed = code.wait_for(std::chrono::seconds(5)) == std::future_status::ready;
  node.thaw();
  CHECK(has_failed);
  CHECK(code.get() == Code::resource_exhausted);
}

TEST_CASE_FIXTURE(KeysTest, "keys: the lease of an open session can't be closed behind its back") {
  Session session = cell.open_session();
  const auto grant = session.lock("a").acquire();
  auto [done, code] = expect_code<bool>();
  session.close_lease_async([done = done](const Error* error) { done(std::nullopt, error); });
  CHECK(code.get() == Code::invalid_argument);
  CHECK(cell.describe("a").holders.size() == 1);
}

}  // namespace holdfast
