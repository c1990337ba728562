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

class FreedAtOnce {
 public:
#ifdef HOLDFAST_MIMALLOC
  FreedAtOnce() {
    mi_option_set(mi_option_decommit_delay, 0);
  }
  ~FreedAtOnce() {
    mi_option_set(mi_option_decommit_delay, delay_);
  }
  FreedAtOnce(const FreedAtOnce&) = delete;

 private:
  const long delay_ = mi_option_get(mi_option_decommit_delay);
#else
  FreedAtOnce() {}  // a sanitizer's allocator keeps what was freed, on purpose
#endif
};

}  // namespace holdfast::daemon
