// holdfast_sim: runs seeds. A failing one prints the command that runs it again.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <limits>
#include <random>
#include <string>
#include <vector>

#include "lockcore/base/mutant.h"
#include "tests/sim/apart.h"
#include "tests/sim/mutant_check.h"
#include "tests/sim/mutants.h"
#include "tests/sim/run.h"
#include "tests/sim/seeds.h"
#include "tests/sim/shrink.h"
#include "tests/sim/trips.h"

namespace {

using namespace holdfast::sim;

struct Request {
  Seeds seeds;
  uint64_t seed = 0;
  std::string set, faults;
  bool set_faults = false, find = false;
  bool trace = false, show = false, shrink = false, check = false, bench = false, trips = false;
  std::string mutant, found, kept, base;
};

// The seed's plan, with what was asked to be otherwise in it.
Plan plan_of(uint64_t seed, const Request& request) {
  Plan plan = draw_plan(seed);
  std::string why;
  bool good = set_options(plan.options, request.set, why);
  if (good && request.set_faults) {
    const auto faults = read_faults(request.faults, why);
    good = faults.has_value();
    if (good) plan.faults = *faults;
  }
  if (!good) {
    std::fprintf(stderr, "holdfast_sim: %s\n", why.c_str());
    std::exit(2);
  }
  return plan;
}

// Every plan in the folder: what failed once.
bool run_kept(const Request& request) {
  std::vector<std::filesystem::path> files;
  for (const auto& file : std::filesystem::directory_iterator(request.kept)) {
    if (file.path().extension() == ".plan") files.push_back(file.path());
  }
  std::ranges::sort(files);
  Totals totals;
  int failed = 0;
  for (const auto& file : files) {
    std::ifstream in(file);
    const std::string text{std::istreambuf_iterator<char>(in), {}};
    std::string why;
    const auto plan = read_plan(text, why);
    if (!plan) std::printf("%s: %s\n", file.c_str(), why.c_str());
    if (!plan || !run_and_tell(*plan, file.filename(), request.trace, totals)) ++failed;
  }
  std::printf("%zu kept plans, %d failed\n", files.size(), failed);
  return failed == 0 && !files.empty();
}

// Three nodes, ten clients, no faults: how fast is the simulator? By the processor's time, and by
// the median of a few runs: others may work on the same machine.
int bench() {
  constexpr size_t kRuns = 9;
  Plan plan;
  std::string why;
  set_options(plan.options,
              "nodes=3 clients=10 locks=20 run_ms=60000 think_ms=42 max_delay_us=500 "
              "max_fsync_us=500 vanish=0 cancel=0 close=0 stubborn=0 try_only=0 shared=0 read=0",
              why);
  std::array<double, kRuns> rates;
  Totals totals;
  for (double& rate : rates) {
    totals = {};
    const std::clock_t started = std::clock();
    if (!run_and_tell(plan, "bench", false, totals)) return 1;
    rate = totals.simulated_s * CLOCKS_PER_SEC / static_cast<double>(std::clock() - started);
  }
  std::ranges::sort(rates);
  std::printf(
      "%.0f simulated seconds in one of one core (%.0f to %.0f in %zu runs), with %.0f operations "
      "in each\n",
      rates[kRuns / 2], rates.front(), rates.back(), kRuns,
      static_cast<double>(totals.operations) / totals.simulated_s);
  return 0;
}

// Seeds that nobody has run yet, and the same for everybody who tests this commit.
uint64_t first_seed_of(const std::string& base) {
  uint64_t hash = 0;
  for (const char c : base) {
    hash = holdfast::base::Random(hash ^ static_cast<unsigned char>(c)).next();
  }
  return 1'000'000 + hash % 1'000'000'000;
}

int show_seeds(const Request& request) {
  const auto [first, count, seconds] = request.seeds;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    const Plan plan = plan_of(seed, request);
    std::printf("seed %llu: %s\n", static_cast<unsigned long long>(seed),
                describe(plan.options).c_str());
    for (const Fault& fault : plan.faults) std::printf("  %s\n", tell(fault).c_str());
    std::printf("\nto keep it:\n%s", text_of(plan).c_str());
  }
  return 0;
}

// One after the other, in this process.
int trace_seeds(const Request& request) {
  const auto [first, count, seconds] = request.seeds;
  Totals totals;
  bool good = true;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    good &= run_and_tell(plan_of(seed, request), "seed " + std::to_string(seed), true, totals);
  }
  return good ? 0 : 1;
}

int shrink_seeds(const Request& request) {
  const auto [first, count, seconds] = request.seeds;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    if (shrink(plan_of(seed, request))) return 1;
  }
  std::printf("no failure in %llu seeds\n", static_cast<unsigned long long>(count));
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  Request request;
  CLI::App app{"Runs a simulated cell from seeds, in virtual time, with faults", "./dev sim"};
  CLI::Option* count = app.add_option("--seeds", request.seeds.count, "How many seeds (100)");
  CLI::Option* seconds = app.add_option("--seconds", request.seeds.seconds,
                                        "As many seeds as begin within so long, or --seeds");
  app.add_option("--first", request.seeds.first, "The first of them (1)");
  CLI::Option* one = app.add_option("--seed", request.seed, "This one seed");
  app.add_option("--set", request.set, "Other options than the seed's: 'clients=2 run_ms=5000'");
  CLI::Option* faults = app.add_option("--faults", request.faults,
                                       "Other faults than the seed's (tests/sim/fault.h)");
  app.add_flag("--trace", request.trace,
               "Tell what happens, on stderr; with --seeds 0, in the kept plans");
  app.add_flag("--show", request.show, "Don't run, tell what would be run");
  app.add_flag("--shrink", request.shrink, "Of the first seed that fails, find what of it matters");
  app.add_option("--base", request.base, "The first seed follows from this text");
  app.add_flag_callback(
      "--fresh", [&] { request.base = std::to_string(std::random_device()()); },
      "Begin at a random seed");
  app.add_option("--kept", request.kept, "Before the seeds, the plans in this folder")
      ->check(CLI::ExistingDirectory);
  app.add_option_function<size_t>("--jobs", set_jobs, "How many processes at once (one for a CPU)")
      ->envname("HOLDFAST_JOBS")
      ->check(CLI::Range(1, 4096));
  app.add_flag("--bench", request.bench, "How fast is the simulator?");
  app.add_flag("--trips", request.trips, "Count the round trips of the library's steps");
  app.add_option("--mutant", request.mutant, "With this deliberate bug")
      ->check([](const std::string& name) {
        return find_mutant(name) != nullptr ? "" : "no such mutant; --check-mutants lists them";
      });
  CLI::Option* check = app.add_flag("--check-mutants", request.check,
                                    "Show that every deliberate bug (or --mutant) is found");
  CLI::Option* found =
      app.add_option("--found", request.found, "For that, the seeds in this file are tried first")
          ->take_last();  // ./dev sim passes one

  app.add_flag("--find-mutants", request.find,
               "Rewrite that file (or the line of --mutant) with seeds that find the bugs")
      ->needs(found)
      ->excludes(check);
  CLI11_PARSE(app, argc, argv);
  if (request.check) return check_mutants(request.mutant, request.found) ? 0 : 1;
  if (request.find) return find_mutants(request.mutant, request.found) ? 0 : 1;
  holdfast::base::active_mutant = request.mutant;
  request.set_faults = !faults->empty();
  if (request.bench) return bench();
  if (request.trips) return count_trips() ? 0 : 1;
  if (!request.base.empty()) request.seeds.first = first_seed_of(request.base);
  if (*seconds && !*count) request.seeds.count = std::numeric_limits<uint64_t>::max();
  if (*one) {
    request.seeds.first = request.seed;
    request.seeds.count = 1;
  }
  if (request.show) return show_seeds(request);
  if (request.shrink) return shrink_seeds(request);
  if (request.trace && request.seeds.count != 0) return trace_seeds(request);
  const bool kept_good = *one || request.kept.empty() || run_kept(request);
  const bool good = run_seeds(request.seeds, [&](uint64_t seed) { return plan_of(seed, request); });
  return good && kept_good ? 0 : 1;
}
