// What a program gives back just before it ends is told to the cell all the same.
//
// Whoever drops the last handle waits for the engine's thread (Engine::retire), unless that thread
// held the last one itself, for a release that main() had asked for a moment before. Then nobody
// waits, and exit() would end the thread in the middle: the lock stayed held until its lease ended.
// So exit() waits, but no longer than kExitPatience, until every engine that runs owes nothing.
// It does so after the destructors of the program's global objects, which may give locks back too.
#pragma once

#include <chrono>

namespace holdfast::client {

class Engine;

constexpr std::chrono::milliseconds kExitPatience{2000};

// An engine that runs, for as long as this lives, on the engine's own thread.
class RunningEngine {
 public:
  explicit RunningEngine(Engine& engine);
  ~RunningEngine();
  RunningEngine(const RunningEngine&) = delete;
  RunningEngine& operator=(const RunningEngine&) = delete;

 private:
  Engine& engine_;
};

}  // namespace holdfast::client
