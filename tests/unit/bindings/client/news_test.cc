// While no leader is known, a client asks each node once, and the node answers when it has news.
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

struct Electing : Stage {
  Electing() {
    begin_session();
    run(100);
    elect(0);
    kill('a');
    run(100);
  }
};

}  // namespace

TEST_CASE_FIXTURE(Electing,
                  "news: during an election the client sleeps, and then follows at once") {
  CHECK((core.next_timer() - now).ms_floor() > 800);
  run(1500);
  CHECK(nodes['b'].answered == 1);
  CHECK(nodes['a'].dialled <= 3);
  elect(2);
  run(0);
  CHECK(leader() == "b:1");
}

TEST_CASE_FIXTURE(Electing, "news: a long election costs no connection") {
  run(9000);
  CHECK(nodes['b'].dialled == 1);
}

TEST_CASE_FIXTURE(Electing, "news: an absent node is dialled as soon as another one names it") {
  nodes['a'].is_down = false;
  elect(1);
  CHECK(run_until([&] { return leader() == "a:1"; }) <= 60);
}

TEST_CASE_FIXTURE(Electing, "news: a question that waits on a dead connection is noticed") {
  jammed = open.at("b:1");
  elect(2);
  CHECK(run_until([&] { return leader() == "b:1"; }) < 3000);
}

TEST_CASE_FIXTURE(Electing, "news: stale reads and surveys don't wait for it") {
  list(2, /*stale=*/true);
  CHECK(count<KeysRequest>() == 1);
  with([&](Effects& fx) { core.status(3, now, fx); });
  run(0);
  CHECK(completed(3));
}

TEST_CASE_FIXTURE(Stage,
                  "news: a leader that has refused once is found again, though nothing is new") {
  list(1);
  for (int i = 0; i < 3; ++i) {
    respond(await<KeysRequest>().request, not_leader());
    CHECK(run_until([&] { return leader() == "a:1"; }) <= 60);
  }
}

}  // namespace holdfast::client
