#include "tests/sim/mutant_check.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "lockcore/base/mutant.h"
#include "tests/sim/apart.h"
#include "tests/sim/mutants.h"
#include "tests/sim/run.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kRare = 2'000;

enum class Effort { kCheck, kSearch };

uint64_t last_seed(const Mutant& mutant, Effort effort) {
  return effort == Effort::kCheck ? mutant.seeds : std::max<uint64_t>(10 * mutant.seeds, 5'000);
}

using Found = std::map<std::string, uint64_t, std::less<>>;  // by name: the seed

// "NAME SEED" in each line that is no comment.
Found read_found(const std::string& file) {
  Found found;
  std::ifstream in(file);
  for (std::string line; std::getline(in, line);) {
    std::istringstream words(line);
    std::string name;
    uint64_t seed = 0;
    if (words >> name >> seed && !name.starts_with('#')) found[name] = seed;
  }
  return found;
}

// The file's text with these seeds in it. Comments and the order stay, and new bugs come last.
std::string renewed_text(const std::string& file, const Found& seeds, bool drops_gone) {
  std::ostringstream text;
  Found left = seeds;
  std::ifstream in(file);
  for (std::string line; std::getline(in, line);) {
    std::string name;
    std::istringstream(line) >> name;
    const bool is_gone = !name.empty() && !name.starts_with('#') && find_mutant(name) == nullptr;
    if (left.erase(name) != 0) {
      text << name << ' ' << seeds.at(name) << '\n';
    } else if (!seeds.contains(name) && !(is_gone && drops_gone)) {
      text << line << '\n';
    }
  }
  for (const auto& [name, seed] : left) text << name << ' ' << seed << '\n';
  return text.str();
}

bool replace_file(const std::string& file, const std::string& text) {
  const std::string draft = file + "." + std::to_string(getpid());
  std::ofstream out(draft);
  out << text;
  out.close();
  if (out && std::rename(draft.c_str(), file.c_str()) == 0) return true;
  std::perror(("holdfast_sim: cannot write " + file).c_str());
  std::remove(draft.c_str());
  return false;
}

// What a child says first when a seed finds something. Whatever else ends it, a bad access for
// instance, isn't what the oracles are there for.
constexpr std::string_view kFoundBySeed = "seed ";
constexpr std::string_view kBrokenInvariants[] = {"holdfast: broken invariant ",
                                                  "the lock table contradicts itself: "};
constexpr std::string_view kAborted = ": a broken invariant";  // run.cc says so at any abort

// Whether this seed finds the bug that is switched on.
bool is_found_by(uint64_t seed) {
  Totals totals;
  const std::string failure = run_plan(draw_plan(seed), false, totals).failure;
  if (failure.empty()) return false;
  std::printf("seed %llu: %s\n", static_cast<unsigned long long>(seed), failure.c_str());
  return true;
}

// How a hunt ended: by which seed something was found, and what.
struct Catch {
  std::optional<uint64_t> seed;
  std::string by;
};

// It said "seed 7: ..." or, of a broken invariant, what that is, and then the seed.
Catch read_catch(const Ended& ended, uint64_t tried) {
  if (ended.well) return {{}, "NOT FOUND in " + std::to_string(tried) + " seeds"};
  const std::string& said = ended.said;
  Catch found{{}, said.substr(0, said.find('\n'))};
  const size_t at = said.find(kFoundBySeed);
  const bool by_oracle = at == 0 && !found.by.ends_with(kAborted);
  const bool by_invariant = std::ranges::any_of(
      kBrokenInvariants, [&](std::string_view words) { return said.starts_with(words); });
  if (at == std::string::npos || !(by_oracle || by_invariant)) {
    found.by = "NOT FOUND, it crashed: " + found.by;
    return found;
  }
  found.seed = std::strtoull(said.c_str() + at + kFoundBySeed.size(), nullptr, 10);
  if (by_oracle) found.by = found.by.substr(found.by.find(": ") + 2);
  return found;
}

// In a process of its own, so that a search goes on after a seed with which the bug only crashes.
bool is_found_apart_by(uint64_t seed) {
  bool found = false;
  run_apart(
      1, [&](size_t) { return is_found_by(seed) ? 1 : 0; },
      [&](const Ended& ended) {
        found = read_catch(ended, 1).seed.has_value();
        return true;
      });
  return found;
}

int hunt(const Mutant& mutant, const Found& recorded, Effort effort) {
  base::active_mutant = mutant.name;
  const auto finds = [&](uint64_t seed) {
    return (effort == Effort::kCheck || is_found_apart_by(seed)) && is_found_by(seed);
  };
  const auto last = recorded.find(mutant.name);
  if (last != recorded.end() && finds(last->second)) return 1;
  for (uint64_t seed = 1; seed <= last_seed(mutant, effort); ++seed) {
    // The real store takes five times as long, and none of these bugs is in it. But its writes take
    // their time in other ways, by which the rarest are found sooner.
    if (mutant.seeds < kRare && draw_plan(seed).options.store != 0) continue;
    if (finds(seed)) return 1;
  }
  return 0;
}

void report(const Mutant& mutant, const Catch& caught) {
  std::printf("%-28s %-5s %5s  %s\n", std::string(mutant.name).c_str(),
              std::string(mutant.rule).c_str(),
              caught.seed ? std::to_string(*caught.seed).c_str() : "-", caught.by.c_str());
  std::fflush(stdout);
}

// Of the seeds that found something those that fail without any bug: they prove nothing.
std::set<uint64_t> failing_without_mutants(const std::vector<Catch>& catches) {
  std::set<uint64_t> different;
  for (const Catch& found : catches) {
    if (found.seed) different.insert(*found.seed);
  }
  const std::vector<uint64_t> seeds(different.begin(), different.end());
  std::set<uint64_t> failing;
  run_apart(
      seeds.size(),
      [&](size_t task) {
        Totals totals;
        return run_plan(draw_plan(seeds[task]), false, totals).failure.empty() ? 0 : 1;
      },
      [&](const Ended& ended) {
        if (!ended.well) failing.insert(seeds[ended.task]);
        return true;
      });
  return failing;
}

struct Hunted {
  Found found;
  size_t missed = 0;
};

Hunted hunt_all(std::string_view only, const Found& recorded, Effort effort) {
  std::vector<Mutant> wanted;
  for (const Mutant& mutant : mutants()) {
    if (only.empty() || mutant.name == only) wanted.push_back(mutant);
  }
  std::printf("%-28s %-5s %5s  %s\n", "MUTANT", "RULE", "SEED", "FOUND BY");
  std::vector<Catch> catches(wanted.size());
  run_apart(
      wanted.size(), [&](size_t task) { return hunt(wanted[task], recorded, effort); },
      [&](const Ended& ended) {
        const Mutant& mutant = wanted[ended.task];
        catches[ended.task] = read_catch(ended, last_seed(mutant, effort));
        report(mutant, catches[ended.task]);
        return true;
      });
  const std::set<uint64_t> failing = failing_without_mutants(catches);
  Hunted hunted;
  for (size_t i = 0; i < wanted.size(); ++i) {
    const std::optional<uint64_t> seed = catches[i].seed;
    if (!seed) continue;
    if (failing.contains(*seed)) {
      report(wanted[i], {seed, "NOT FOUND: this seed fails without the bug as well"});
    } else {
      hunted.found.emplace(wanted[i].name, *seed);
    }
  }
  hunted.missed = wanted.size() - hunted.found.size();
  std::printf("%zu not found\n", hunted.missed);
  return hunted;
}

// The lines that have a wrong seed, are missing, or name a bug that is gone.
size_t count_stale(std::string_view only, const Found& recorded, const Found& found) {
  size_t stale = 0;
  for (const auto& [name, seed] : found) {
    if (!recorded.contains(name) || recorded.at(name) != seed) ++stale;
  }
  for (const auto& [name, seed] : recorded) {
    if (only.empty() && find_mutant(name) == nullptr) ++stale;
  }
  return stale;
}

}  // namespace

bool check_mutants(std::string_view only, const std::string& found_file) {
  if (!found_file.empty() &&
      (!std::ifstream(found_file) || std::filesystem::is_directory(found_file))) {
    std::fprintf(stderr, "holdfast_sim: --found: cannot read %s\n", found_file.c_str());
    return false;
  }
  const Found recorded = read_found(found_file);
  const auto [found, missed] = hunt_all(only, recorded, Effort::kCheck);
  const size_t stale = missed + count_stale(only, recorded, found);
  if (stale != 0 && !found_file.empty()) {
    std::printf("%s is stale for %zu of the bugs. Run ./dev sim --find-mutants\n",
                found_file.c_str(), stale);
  }
  return missed == 0;
}

bool find_mutants(std::string_view only, const std::string& found_file) {
  std::error_code ignored;
  const auto status = std::filesystem::symlink_status(found_file, ignored);
  if (found_file.empty() || (exists(status) && !is_regular_file(status))) {
    std::fprintf(stderr, "holdfast_sim: --found: '%s' must be a plain file\n", found_file.c_str());
    return false;
  }
  const Found recorded = read_found(found_file);
  const auto [found, missed] = hunt_all(only, recorded, Effort::kSearch);
  if (!replace_file(found_file, renewed_text(found_file, found, only.empty()))) return false;
  std::printf("%s: %zu changed\n", found_file.c_str(), count_stale(only, recorded, found));
  return missed == 0;
}

}  // namespace holdfast::sim
