// Times this node's writes, for the findings about its disk.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "lockcore/base/time.h"

namespace holdfast::daemon {

class DiskHealth {
 public:
  // How long a transaction of log.db took, which every change of the cell waits for.
  void wrote(uint64_t us, base::Instant now);
  // The median of the last writes, so a disk that was busy once isn't slow. 0: none was recent.
  base::Duration usual_write(base::Instant now) const;

 private:
  std::array<uint64_t, 8> last_us_{};
  size_t writes_ = 0;
  base::Instant wrote_at_;
};

}  // namespace holdfast::daemon
