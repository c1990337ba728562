#include "tests/sim/run.h"

#include <unistd.h>

#include <csignal>
#include <cstdio>

#include "tests/sim/afterlife.h"
#include "tests/sim/life.h"
#include "tests/sim/world.h"

namespace holdfast::sim {
namespace {

// Of the run under way, for whom it ends the process.
std::string last_words;

void on_abort(int) {
  const ssize_t ignored = write(STDERR_FILENO, last_words.data(), last_words.size());
  static_cast<void>(ignored);
}

void note_run(const Plan& plan) {
  last_words = "seed " + std::to_string(plan.options.seed) +
               ": a broken invariant\n  again: " + replay_command(plan) + "\n";
  std::signal(SIGABRT, on_abort);  // runs before the process dies
}

}  // namespace

Totals& Totals::operator+=(const Totals& other) {
  operations += other.operations;
  grants += other.grants;
  fenced += other.fenced;
  events += other.events;
  idle += other.idle;
  simulated_s += other.simulated_s;
  return *this;
}

Outcome run_plan(const Plan& plan, bool trace, Totals& totals) {
  note_run(plan);
  const Options& options = plan.options;
  if (trace) std::fprintf(stderr, "%s\n", describe(options).c_str());
  set_limits(options);
  World world(options.seed, trace);
  Life life(world, options, plan.faults);
  Afterlife afterlife(world, options);
  afterlife.watch(life);
  life.run();
  life.add_to(totals);
  afterlife.run(totals);
  totals.events += world.events();
  return {world.failure(), world.now() / kMs};
}

bool run_and_tell(const Plan& plan, const std::string& name, bool trace, Totals& totals) {
  const Outcome outcome = run_plan(plan, trace, totals);
  if (outcome.failure.empty()) return true;
  std::printf("%s: %s\n  again: %s\n  fewer faults: --shrink\n", name.c_str(),
              outcome.failure.c_str(), replay_command(plan).c_str());
  std::fflush(stdout);
  return false;
}

}  // namespace holdfast::sim
