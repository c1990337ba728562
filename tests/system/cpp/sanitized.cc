// A user's program for sanitizer_test.py. Only the part "race" has a data race.
#include <holdfast/holdfast.h>
#include <unistd.h>

#include <atomic>
#include <map>
#include <thread>
#include <utility>

namespace {

using namespace holdfast;
using namespace std::chrono_literals;

const std::string kLong(40, 'x');  // too long for a string's own buffer

Cell connect() {
  return Cell::connect({.request_timeout = 60s});
}

// The sanitizer sees this read of each byte.
void read(const std::string& text) {
  static std::atomic<unsigned> sum;
  for (const char each : text) sum.fetch_add(each, std::memory_order_relaxed);
}

template <class Call>
void fails(Call call) {
  try {
    call();
  } catch (const Error& error) {
    return read(error.what());
  }
  std::abort();
}

void blocking(Cell& cell, const std::string& name) {
  Session session = cell.open_session({.ttl = 60s, .reason = kLong});
  Watch watch = cell.watch(name);
  Observer observer = cell.observe(name + "/term");
  auto grant = session.lock(name).acquire();
  grant->set_value(kLong);
  grant->downgrade();
  grant->upgrade();
  read(cell.put(name, kLong, {.guard = grant->guard()}).value);
  read(cell.get(name)->value);
  read(cell.keys(name).at(0).value);
  read(cell.describe(name).holders.at(0).owner.reason);
  read(cell.lease(session.lease()).owner.reason);
  read(cell.history({.name = name}).at(0).name);
  read(cell.status().nodes.at(0).address);
  read(watch.next()->name);
  const auto term = session.election(name + "/term", kLong).acquire();
  while (!observer.next()->leader) continue;
  read(session.acquire_all({{name + "/a"}, {name + "/b"}})->at(1).lock());
  (void)cell.semaphore(name + "/s", 9).acquire()->permit_numbers().at(0);
  fails([&] { (void)session.lock(name).acquire(); });
  grant->release();
  session.renew();
  read(cell.open_session().detach().id);
}

void futures(Cell& cell, const std::string& name) {
  Lock lock = cell.semaphore(name, 1, 1, kLong, 60s);
  auto grant = lock.acquire_async().get();
  (void)grant->permit_numbers().at(0);
  if (lock.acquire_async(1ms).get().has_value()) std::abort();
  auto cancelled = lock.acquire_async();
  auto also = lock.acquire_async().share();
  lock.cancel();
  fails([&] { (void)cancelled.get(); });
  fails([&] { (void)also.get(); });
  auto next = lock.acquire_async();
  std::thread([moved = std::move(grant)] {}).join();
  while (next.wait_for(1ms) != std::future_status::ready) continue;
  read(next.get()->lock());
  (void)lock.acquire_async();
}

void callbacks(Cell& cell, const std::string& name) {
  auto seen = std::make_shared<std::promise<Event>>();
  const Watch watch = cell.watch_each(name + "/key", [seen](auto& it) { seen->set_value(it); });
  cell.put_async(name + "/key", kLong, {}, [](auto pair, auto) { read(pair->value); });
  read(seen->get_future().get().name);

  Session session = cell.open_session({.ttl = 60s});
  auto granted = std::make_shared<std::promise<Grant>>();
  session.lock(name).acquire_async(
      {}, [granted](auto grant, auto) { granted->set_value(std::move(*grant)); });
  Grant grant = granted->get_future().get();
  auto lost = std::make_shared<std::promise<Error>>();
  auto why = lost->get_future();
  grant.on_lost([lost = std::move(lost)](const Error& error) {
    std::exchange(*lost, {}).set_value(error);
    usleep(2000);  // so the library's own error goes last
  });
  cell.close_lease(session.lease());
  session.renew_async({});
  read(why.get().what());
}

// Threads share one connection, and make their own too.
void threads(Cell& cell, const std::string& name) {
  const auto work = [&](const char* own) {
    Cell second = connect();
    blocking(second, name + own);
    futures(cell, name + own + "/f");
    read(cell.lock(name, {}, 60s).acquire()->lock());
  };
  const std::jthread one(work, "/1"), other(work, "/2");
}

void race(Cell& cell, const std::string& name) {
  static int unguarded;
  static std::atomic<int> step;  // relaxed, so it orders nothing
  const int before = step.load(std::memory_order_relaxed);
  cell.get_async(name, {}, [before](auto, auto) {
    while (step.load(std::memory_order_relaxed) == before) continue;
    ++unguarded;
    step.fetch_add(1, std::memory_order_relaxed);
  });
  ++unguarded;
  step.fetch_add(1, std::memory_order_relaxed);
  while (step.load(std::memory_order_relaxed) != before + 2) continue;
}

}  // namespace

int main(int, char** argv) {
  const std::map<std::string, void (*)(Cell&, const std::string&)> parts{{"blocking", blocking},
                                                                         {"futures", futures},
                                                                         {"callbacks", callbacks},
                                                                         {"threads", threads},
                                                                         {"race", race}};
  Cell cell = connect();
  for (int round = 10; round < 20; ++round) {
    parts.at(argv[1])(cell, std::to_string(getpid()) + kLong + std::to_string(round));
  }
}
