// The clock that people look at. Nothing of the protocol goes by it.
#pragma once

#include <chrono>
#include <cstdint>

namespace holdfast::daemon {

inline uint64_t wall_clock_ms() {
  const auto since_epoch = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(since_epoch).count());
}

}  // namespace holdfast::daemon
