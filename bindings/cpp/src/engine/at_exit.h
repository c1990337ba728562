// What a program gives back just before it ends is told to the cell all the same.
//
// Whoever drops the last handle waits for the engine's thread (Engine::retire), unless that thread
// held the last one itself, for a release that main() had asked for a moment before. Then nobody
// waits, and exit() would end the thread in the middle: the lock stayed held until its lease ended.
// So exit() waits, but no longer than kExitPatience, until every engine that runs owes nothing.
// It does so after the destructors of the program's global objects, which may give locks back too.
#pragma once

#include "bindings/cpp/src/engine/engine.h"

namespace holdfast::client {

// On the engine's own thread. Without a loop the engine is about to end.
// exit() posts there and takes no engine's mutex, since a signal may have interrupted its holder.
void note_running(Engine& engine, rpc::EventLoop* loop);
void note_ended(Engine& engine);  // it has no promise left

}  // namespace holdfast::client
