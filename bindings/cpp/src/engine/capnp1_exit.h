// A workaround for Cap'n Proto 1.x, which destroys static objects during exit() that the engines'
// threads still need. Meson compiles capnp1_exit.cc only for those versions.
// See docs/internals/workarounds.md.
#pragma once

#include <capnp/common.h>

#include "rpc/loop/uv_event_port.h"

namespace holdfast::client::capnp1_exit {

#if CAPNP_VERSION_MAJOR == 1
// Call these on an engine's thread. note_running() blocks while exit() has paused the engines. A
// null loop means that the engine is about to stop, and can no longer be asked to pause.
void note_running(rpc::EventLoop* loop);
void note_ended();
#else
inline void note_running(rpc::EventLoop*) {}
inline void note_ended() {}
#endif

}  // namespace holdfast::client::capnp1_exit
