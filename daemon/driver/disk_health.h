// How this node's disk is, for people: how much room it has, and how fast it writes.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "lockcore/base/time.h"
#include "lockcore/store/space_reserve.h"

namespace holdfast::daemon {

class DiskHealth {
 public:
  explicit DiskHealth(std::shared_ptr<store::SpaceReserve> space) : space_(std::move(space)) {}

  // How long a transaction of log.db took, which every change of the cell waits for.
  void wrote(uint64_t us, base::Instant now);
  // Tells the log what has changed since the last call. Returns whether little room is left.
  bool tell_space();

  store::SpaceReserve::Space space() const { return space_->space(); }
  // What is wrong, in words; empty: nothing.
  std::string trouble(base::Instant now) const;

 private:
  const std::shared_ptr<store::SpaceReserve> space_;
  store::SpaceReserve::Space told_;
  uint64_t mean_us_ = 0;  // of the last writes
  base::Instant wrote_at_;
};

}  // namespace holdfast::daemon
