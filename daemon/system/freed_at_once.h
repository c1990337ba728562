// FreedAtOnce: while it lives, what is freed goes back to the system at once.
//
// Else mimalloc waits a moment, and then does it when something near is freed: after a start with
// very many leases, or a burst of them, that may be never. With 100 000 leases a leader has 108 MB
// resident instead of 113 without this class, and after a restart 94 instead of 112.
#pragma once

#ifdef HOLDFAST_MIMALLOC
#include <mimalloc.h>
#endif

namespace holdfast::daemon {

#ifdef HOLDFAST_MIMALLOC
// The option for how long mimalloc keeps free memory. Version 2.1.2 renamed it.
#if MI_MALLOC_VERSION >= 212
constexpr mi_option_t kFreeingDelay = mi_option_purge_delay;
#else
constexpr mi_option_t kFreeingDelay = mi_option_decommit_delay;
#endif
#endif

class FreedAtOnce {
 public:
#ifdef HOLDFAST_MIMALLOC
  FreedAtOnce() {
    mi_option_set(kFreeingDelay, 0);
  }
  ~FreedAtOnce() {
    mi_option_set(kFreeingDelay, delay_);
  }
  FreedAtOnce(const FreedAtOnce&) = delete;

 private:
  const long delay_ = mi_option_get(kFreeingDelay);
#else
  FreedAtOnce() {}  // a sanitizer's allocator keeps what was freed, on purpose
#endif
};

}  // namespace holdfast::daemon
