#include "daemon/driver/disk_health.h"

#include <fmt/format.h>

#include "daemon/system/log.h"

namespace holdfast::daemon {
namespace {

// A disk that takes so long again and again makes a slow leader. One that did so once was busy.
constexpr uint64_t kSlowUs = 50'000;
constexpr uint64_t kWritesInMean = 8;
constexpr auto kOldNews = base::Duration::from_ms(600'000);

std::string megabytes(uint64_t bytes) {
  return fmt::format("{} MB", bytes / 1'000'000);
}

}  // namespace

void DiskHealth::wrote(uint64_t us, base::Instant now) {
  if (us == 0) return;
  mean_us_ = (mean_us_ * (kWritesInMean - 1) + us) / kWritesInMean;
  wrote_at_ = now;
}

bool DiskHealth::tell_space() {
  const store::SpaceReserve::Space now = space_->space();
  const std::string free = megabytes(now.free), size = megabytes(now.size);
  if (now.is_short && !told_.is_short) {
    log_error(
        "the disk is nearly full: until there is room again locks can be released and leases "
        "renewed, and nothing can be added",
        {{"event", "disk_nearly_full"}, {"free", free}, {"size", size}});
  } else if (now.is_low && !told_.is_low) {
    log_warn("little room is left on the disk: a snapshot might not fit",
             {{"event", "disk_low"}, {"free", free}, {"size", size}});
  } else if ((told_.is_short && !now.is_short) || (told_.is_low && !now.is_low)) {
    log_info("there is room on the disk again", {{"free", free}, {"size", size}});
  }
  told_ = now;
  return now.is_short;
}

std::string DiskHealth::trouble(base::Instant now) const {
  std::string text;
  const store::SpaceReserve::Space room = space();
  if (room.is_short || room.is_low) {
    text = fmt::format("its disk {}: {} of {} are left",
                       room.is_short ? "is nearly full, and nothing can be added" : "fills up",
                       megabytes(room.free), megabytes(room.size));
  }
  if (mean_us_ >= kSlowUs && now - wrote_at_ < kOldNews) {
    text += fmt::format("{}its disk is slow: a write takes {} ms", text.empty() ? "" : "; ",
                        mean_us_ / 1000);
  }
  return text;
}

}  // namespace holdfast::daemon
