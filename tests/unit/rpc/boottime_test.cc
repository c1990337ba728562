// The clock by which leases run, on machines that are slewed, sleep and preempt.
#include "rpc/loop/boottime.h"

#include <doctest/doctest.h>
#include <poll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <functional>
#include <random>

namespace holdfast::rpc {
namespace {

constexpr int64_t kMs = 1'000'000;
constexpr int64_t kSecond = 1000 * kMs;

// A machine whose kernel clocks are read one after the other, which takes time.
struct Machine {
  double slew = 1;          // of MONOTONIC and BOOTTIME, from now on
  int64_t awake = kSecond;  // by a clock that nobody slews
  double monotonic = kSecond;
  int64_t slept = 0;
  int64_t a_reading = 25;
  std::function<void()> between = [] {};  // before a reading

  void pass(int64_t ns) {
    awake += ns;
    monotonic += static_cast<double>(ns) * slew;
  }
  int64_t read(clockid_t clock) {
    between();
    pass(a_reading);
    if (clock == CLOCK_MONOTONIC_RAW) return awake;
    const auto shown = static_cast<int64_t>(monotonic);
    return clock == CLOCK_BOOTTIME ? shown + slept : shown;
  }
  int64_t now(BootClock& clock) {
    return clock.now([this](clockid_t which) { return read(which); });
  }
  int64_t truth() const { return awake + slept; }
};

}  // namespace

TEST_CASE("boottime: NTP's slewing doesn't change its rate") {
  // Why: with chrony's defaults it is 8.3 %, and a lease is safe while rates are within 1 %.
  for (const double slew : {0.917, 1.083}) {
    Machine machine{.slew = slew};
    BootClock clock;
    const int64_t begin = machine.now(clock);
    machine.pass(1000 * kSecond);
    CHECK(std::abs(machine.now(clock) - begin - 1000 * kSecond) < 1000);
  }
}

TEST_CASE("boottime: it goes on while the machine sleeps, however short or often") {
  Machine machine;
  BootClock clock;
  machine.slept = 3600 * kSecond;  // before this process began
  for (int i = 0; i < 1000; ++i) {
    machine.slept += i * kMs / 10;
    machine.pass(i * 1000);
    const int64_t now = machine.now(clock);
    CHECK(now <= machine.truth());
    CHECK(now > machine.truth() - 200'000);
  }
}

TEST_CASE("boottime: a preemption between its three readings doesn't count as sleep") {
  // Why: it would stay in the clock, and a client and the guard of its command would disagree.
  Machine machine{.slew = 0.9, .slept = 5 * kSecond};
  BootClock clock;
  std::mt19937 random(1);
  machine.between = [&] {
    if (random() % 4 == 0) machine.pass(static_cast<int64_t>(random() % (50 * kMs)));
    if (random() % 64 == 0) machine.slept += static_cast<int64_t>(random() % kSecond);
  };
  int64_t last = 0;
  for (int i = 0; i < 100'000; ++i) {
    const int64_t before = machine.truth();
    const int64_t now = machine.now(clock);
    REQUIRE(now >= last);
    REQUIRE(now <= machine.truth());
    // Sleep that hides behind preemptions is seen at the next reading.
    REQUIRE(now > before - 50 * kMs);
    last = now;
  }
  machine.between = [] {};
  const int64_t now = machine.now(clock);
  CHECK(now <= machine.truth());
  CHECK(now > machine.truth() - 200'000);
}

TEST_CASE("boottime: a deadline for CLOCK_BOOTTIME comes no later, whatever NTP does meanwhile") {
  using base::Duration;
  for (const int64_t left :
       {int64_t{0}, int64_t{1}, int64_t{999}, kMs, 10 * kSecond, 24 * 3600 * kSecond}) {
    // At the slowest: so much passes there while `left` does here.
    const auto passes = static_cast<int64_t>(static_cast<double>(left) * 0.89);
    CHECK(least_on_slewed(Duration{left}).ns <= passes);
    CHECK(least_on_slewed(Duration{left}).ns >= passes - 300);
  }
  CHECK(least_on_slewed(base::kNever - base::Instant{}) > Duration{});
  timespec shown{};
  clock_gettime(CLOCK_BOOTTIME, &shown);
  const int64_t ahead = slewed_boottime(boottime_now() + Duration::from_ms(10'000)) -
                        (shown.tv_sec * kSecond + shown.tv_nsec);
  CHECK(ahead > 8900 * kMs - kMs);
  CHECK(ahead < 10'000 * kMs);
}

TEST_CASE("boottime: a timer wakes early, and in the end soon after its time") {
  const int timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC);
  REQUIRE(timer >= 0);
  const auto wait = [timer](base::Duration until) {
    const base::Instant end = boottime_now() + until;
    int wakes = 0;
    for (; boottime_now() < end; ++wakes) {
      arm_timerfd(timer, end);
      pollfd event{timer, POLLIN, 0};
      REQUIRE(poll(&event, 1, 10'000) == 1);
    }
    return wakes;
  };
  CHECK(wait(base::Duration::from_ms(300)) <= 4);
  CHECK(wait(base::Duration::from_ms(5)) <= 2);
  arm_timerfd(timer, {});  // past: at once
  pollfd event{timer, POLLIN, 0};
  CHECK(poll(&event, 1, 10'000) == 1);
  arm_timerfd(timer, base::kNever);
  CHECK(poll(&event, 1, 20) == 0);
  close(timer);
}

}  // namespace holdfast::rpc
