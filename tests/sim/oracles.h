// The oracles that watch the nodes, together: whatever a machine does is told to them.
#pragma once

#include "tests/sim/beginning.h"
#include "tests/sim/checkers/claim_checker.h"
#include "tests/sim/checkers/clock_checker.h"
#include "tests/sim/checkers/fence_checker.h"
#include "tests/sim/checkers/leader_checker.h"
#include "tests/sim/checkers/level_checker.h"
#include "tests/sim/checkers/life_checker.h"
#include "tests/sim/checkers/log_checker.h"
#include "tests/sim/checkers/model_checker.h"
#include "tests/sim/checkers/state_checker.h"
#include "tests/sim/options.h"

namespace holdfast::sim {

struct Oracles {
  Oracles(World& world, const Options& options)
      : claims(world, log),
        clocks(world, options),
        leaders(world, log, options),
        levels(world),
        lives(world),
        fence(world),
        model(world, fence),
        log(world, static_cast<uint32_t>(options.nodes), options.founding_level(),
            [this](const base::Entry& entry) {
              levels.on_chosen(entry, log.config_of(entry.slot).level);
              model.on_chosen(entry);
            }),
        states(world, model, options) {}
  Oracles(const Oracles&) = delete;
  // Before anything runs.
  void begin_with(const Beginning& beginning) {
    const base::Slot applied = beginning.rows.meta.applied;
    log.begin_with(beginning.config, applied);
    model.begin_with(beginning.model, applied);
    states.begin_with(beginning.rows);
    fence.go_on_from(beginning.fence);
  }

  ClaimChecker claims;
  ClockChecker clocks;
  LeaderChecker leaders;
  LevelChecker levels;
  LifeChecker lives;
  FenceChecker fence;
  ModelChecker model;
  LogChecker log;
  StateChecker states;
};

}  // namespace holdfast::sim
