// Helpers for an event loop's file descriptors: checking that enough are free, and listing them.
#pragma once

#include <uv.h>

#include <vector>

namespace holdfast::client {

// libuv aborts the process if its first loop finds no free descriptor, or if it closes descriptor
// 0, 1 or 2. Creating the loop while a RoomForLoop exists prevents both.
class RoomForLoop {
 public:
  RoomForLoop();  // throws std::system_error if too few descriptors are free
  ~RoomForLoop();
  RoomForLoop(const RoomForLoop&) = delete;
  RoomForLoop& operator=(const RoomForLoop&) = delete;

 private:
  std::vector<int> placeholders_;  // occupy the standard descriptors that the program has closed
};

// Returns the loop's own descriptors, and those that it currently watches. A newer libuv's io_uring
// descriptor is omitted: libuv doesn't expose it, and it keeps no socket open.
std::vector<int> descriptors_of(uv_loop_t& loop);

}  // namespace holdfast::client
