#include "daemon/driver/disk_health.h"

#include <algorithm>

namespace holdfast::daemon {
namespace {

constexpr auto kStaleWritesAfter = base::Duration::from_ms(60'000);

}  // namespace

void DiskHealth::wrote(uint64_t us, base::Instant now) {
  if (us == 0) return;
  last_us_[writes_++ % last_us_.size()] = us;
  wrote_at_ = now;
}

base::Duration DiskHealth::usual_write(base::Instant now) const {
  if (now - wrote_at_ >= kStaleWritesAfter) return {};
  auto sorted = last_us_;
  std::ranges::sort(sorted);
  return {static_cast<int64_t>(sorted[sorted.size() / 2]) * 1000};
}

}  // namespace holdfast::daemon
