// Times this node's writes, for the findings about its disk.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "lockcore/base/time.h"

namespace holdfast::daemon {

class DiskHealth {
 public:
  // Records the duration of a log.db transaction, which every change to the cell waits for.
  void wrote(uint64_t us, base::Instant now);
  // The median of the last writes, which ignores a single slow one. 0 if there is no recent write.
  base::Duration usual_write(base::Instant now) const;

 private:
  std::array<uint64_t, 8> last_us_{};
  size_t writes_ = 0;
  base::Instant wrote_at_;
};

}  // namespace holdfast::daemon
