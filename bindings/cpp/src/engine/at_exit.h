// What a program gives back just before it ends is told to the cell all the same.
//
// Whoever drops the last handle waits for the engine's thread (Engine::retire), unless that thread
// held the last one itself, for a release that main() had asked for a moment before. Then nobody
// waits, and exit() would end the thread in the middle: the lock stayed held until its lease ended.
// So exit() waits, but no longer than kExitPatience, until every engine that runs owes nothing.
// It does so after the destructors of the program's global objects, which may give locks back too.
#pragma once

namespace holdfast::client {

class Engine;

// On the engine's own thread, around its use of promises. The first waits out a pause of exit().
void note_running(Engine& engine);
void note_ended(Engine& engine);

}  // namespace holdfast::client
