// The core's log records, and the causes in its errors.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

struct Reporting : Script {
  std::vector<std::string> texts(LogLevel level) const {
    std::vector<std::string> found;
    for (const Effects::LogRecord& record : log) {
      if (record.level == level) found.push_back(record.text);
    }
    return found;
  }
  // Time passes, and every connection attempt fails.
  void advance_unreachable(int64_t ms) {
    for (const auto& [address, connection] : std::map(open)) cut(address);
    for (; ms > 0; ms -= 10) {
      advance(10);
      while (!connecting.empty()) refuse(std::string(connecting.front().second));
    }
  }
  // Time passes without any event.
  void pause_process(int64_t ms) {
    now = now + base::Duration::from_ms(ms);
    with([&](Effects& fx) { core.on_timer(now, fx); });
  }
  void renew(bool is_alive = true) {
    respond(find<RenewRequest>().request, RenewResponse{{is_alive}});
  }
  std::string message(Ref ref) const { return std::get<Failure>(outcome(ref)).message; }

  SessionId session = open_session();
  std::shared_ptr<Hold> held = hold(session, 7);
};

using Texts = std::vector<std::string>;
const std::string kLease = "lease 1f4 with 'l'";
const std::string kAllRefused = "(a:1, b:1, c:1: refused)";

}  // namespace

TEST_CASE_FIXTURE(Stage, "client log: the limit of clients is named once, and in the error") {
  const base::Error full{base::ErrorCode::kResourceExhausted,
                         "the cell has no room for more clients",
                         {{"limit", "clients"}, {"value", "4"}}};
  const std::string named = "the cell has no room for more clients (the limit clients is 4)";
  put(1, 1);
  while (!completed(1)) {
    if (count<RegisterRequest>() > 0) respond(find<RegisterRequest>().request, locks::Answer(full));
    run(100);
  }
  CHECK(std::get<Failure>(outcome(1)).message ==
        "this client was not registered in time: " + named);
  std::erase_if(log, [](const auto& record) { return record.level != LogLevel::warning; });
  REQUIRE(log.size() == 1);
  CHECK(log[0].text == "waiting to register: " + named);

  put(2, 1);
  register_client();
  run_until([&] { return completed(2); });
  CHECK(std::get<Failure>(outcome(2)).message.find("limit") == std::string::npos);
}

TEST_CASE_FIXTURE(Reporting, "client log: a healthy client logs nothing after it has connected") {
  CHECK(texts(LogLevel::debug).back() == "the leader is node 1 at a:1");
  CHECK(texts(LogLevel::debug).size() == log.size());
  log.clear();
  for (uint64_t token = 10; token < 20; ++token) {
    release(token, session, token);
    respond(find<locks::Release>().request, locks::Answer(locks::Done{}));
    while (count<RenewRequest>() == 0) advance_with("a:1", 50);
    renew();
  }
  CHECK(core.loss_cause(*held, now) == "");
  with([&](Effects& fx) { core.close(0, {session, {}}, now, fx); });
  with([&](Effects& fx) { core.shut_down(now, fx); });
  CHECK(log.empty());
}

TEST_CASE_FIXTURE(Reporting, "client log: an outage names each endpoint's error") {
  advance_unreachable(10'000);
  const std::string cause =
      "the lease was not renewed in time: no renewal succeeded for 9.8 s " + kAllRefused;
  CHECK(texts(LogLevel::warning) ==
        Texts{"renewal is overdue for " + kLease + ", 3.1 s left: no renewal succeeded for 6.6 s " +
                  kAllRefused,
              "lost " + kLease + ": " + cause});
  CHECK(std::ranges::count(texts(LogLevel::debug), "no connection to b:1: refused") > 5);
  CHECK(core.loss_cause(session, now) == cause);

  SUBCASE("and so do later calls") {
    release(2, session, 7);
    CHECK(message(2) == "lost lock 'l': " + cause);
    acquire(3, session, 0);
    CHECK(message(3) == "the session is closed or has expired: " + cause);
  }
}

TEST_CASE_FIXTURE(Reporting,
                  "client log: without a destination, a loss has a cause but no record") {
  wants_log = false;
  log.clear();
  advance_unreachable(10'000);
  CHECK(log.empty());
  CHECK(held->loss_cause().ends_with(kAllRefused));
}

TEST_CASE_FIXTURE(Reporting, "client log: a pause is blamed on this process, and not on the cell") {
  pause_process(20'000);
  REQUIRE(held->loss());
  // The pause counts from the first timer that it has delayed.
  CHECK(held->loss_cause().starts_with(
      "the lease was not renewed in time: no renewal succeeded for 20.0 s, and this process was "
      "paused for at least 1"));
  CHECK(held->loss_cause().ends_with(" s"));
}

TEST_CASE_FIXTURE(Reporting, "client log: a pause before the last renewal is not a cause") {
  pause_process(6000);
  answer_status("a:1");
  renew();
  advance_unreachable(10'000);
  CHECK(held->loss_cause().ends_with("no renewal succeeded for 9.8 s " + kAllRefused));
}

TEST_CASE_FIXTURE(Reporting, "client log: a rejected certificate outlasts the next connection") {
  // Why: with TLS 1.3 the connection is up first, and the lease may run out at that moment.
  advance_unreachable(9000);
  while (connecting.empty()) advance(10);
  const auto [connection, address] = connecting.front();
  connecting.erase(connecting.begin());
  with([&, rejected = connection](Effects& fx) {
    core.on_turned_away(rejected, {Code::unauthenticated, "bad certificate"}, now, fx);
  });
  for (int i = 0; i < 100; ++i) {
    advance(10);
    accept_all();
  }
  CHECK(held->loss_cause().find(
            address + ": no answer since reconnecting after this error: bad certificate") !=
        std::string::npos);
}

TEST_CASE_FIXTURE(Reporting, "client log: the error response to a renewal is part of the cause") {
  while (!held->loss()) {
    advance_with("a:1", 50);
    if (count<RenewRequest>() == 0) continue;
    respond(find<RenewRequest>().request, base::Error{base::ErrorCode::kInternal, "broken", {}});
  }
  CHECK(held->loss_cause().ends_with("last error response from a:1: broken)"));
}

TEST_CASE_FIXTURE(Reporting, "client log: an error that the endpoints show is not repeated") {
  advance_with("a:1", 3400);
  respond(find<RenewRequest>().request, base::Error{base::ErrorCode::kInternal, "refused", {}});
  advance_unreachable(7000);
  CHECK(held->loss_cause().ends_with(kAllRefused));
}

TEST_CASE_FIXTURE(Reporting, "client log: a leader change and a recovery are info") {
  cut("a:1");
  advance_with("", 7000);
  answer_status("b:1", 2);
  advance_with("b:1", 100);
  renew();
  CHECK(texts(LogLevel::warning).size() == 1);
  CHECK(texts(LogLevel::info) == Texts{"the leader has changed from node 1 to node 2 at b:1",
                                       "recovered " + kLease + ": a renewal succeeded"});
}

TEST_CASE_FIXTURE(Reporting, "client log: a loss that reaches a callback is info") {
  LogLevel level = LogLevel::info;
  SUBCASE("of the session") {
    core.note_loss_handler(session);
  }
  SUBCASE("of its only grant") {
    held->set_has_loss_handler(true);
  }
  SUBCASE("but not if another grant has none") {
    held->set_has_loss_handler(true);
    hold(session, 8);
    level = LogLevel::warning;
  }
  advance_with("a:1", 3400);
  renew(false);
  CHECK(log.back().level == level);
  CHECK(log.back().text.ends_with("is not there any more (it expired or was closed)"));
}

TEST_CASE_FIXTURE(Reporting, "client log: a release that discovers a forced release says so") {
  release(2, session, 7);
  respond(find<locks::Release>().request,
          locks::Answer(base::Error{base::ErrorCode::kNotHeld, "nobody holds it", {}}));
  CHECK(message(2) == lock_lost("l", kByForce).message);
  CHECK(texts(LogLevel::warning) == Texts{std::string("lost 'l' with token 7: ") + kByForce});
}

TEST_CASE_FIXTURE(Reporting, "client log: a release that discovers a lost lease names its lock") {
  release(2, session, 7);
  respond(find<locks::Release>().request,
          locks::Answer(base::Error{base::ErrorCode::kLeaseNotFound, "no such lease", {}}));
  CHECK(texts(LogLevel::warning) == Texts{"lost " + kLease + ": no such lease"});
}

TEST_CASE_FIXTURE(Reporting, "client log: max_hold is a warning, though the session has on_lost") {
  core.note_loss_handler(session);
  hold(session, 8, {.max_hold_ms = 1000});
  advance_with("a:1", 1000);
  CHECK(texts(LogLevel::warning) ==
        Texts{"lost 'l' with token 8: it was held for longer than its max_hold"});
}

TEST_CASE_FIXTURE(Reporting, "client: a loss at max_hold has the limit as a detail") {
  const auto limited = hold(session, 8, {.max_hold_ms = 1000});
  advance_with("a:1", 1000);
  const std::vector<std::pair<std::string, std::string>> detail{{"maxHoldMs", "1000"}};
  CHECK(limited->loss().value().detail == detail);
}

TEST_CASE_FIXTURE(Reporting, "client log: a record names three locks at most") {
  for (uint64_t token = 8; token < 12; ++token) hold(session, token);
  pause_process(20'000);
  CHECK(log.back().text.starts_with("lost " + kLease + ", 'l', 'l' and 2 more: "));
}

}  // namespace holdfast::client
