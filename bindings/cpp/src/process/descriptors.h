// The descriptors of an event loop: making sure that libuv gets good ones, and listing them.
#pragma once

#include <uv.h>

#include <vector>

namespace holdfast::client {

// libuv aborts the process if its first loop finds no free descriptor, and when it closes one that
// has the number of a standard stream. Make the loop while this lives, and neither happens.
class RoomForLoop {
 public:
  RoomForLoop();  // throws std::system_error if too few descriptors are free
  ~RoomForLoop();
  RoomForLoop(const RoomForLoop&) = delete;
  RoomForLoop& operator=(const RoomForLoop&) = delete;

 private:
  std::vector<int> placeholders_;  // in place of the standard streams that the program has closed
};

// Those of the loop itself, and those that it watches now. A newer libuv's io_uring is not among
// them: libuv hides its number, and it keeps no socket open.
std::vector<int> descriptors_of(uv_loop_t& loop);

}  // namespace holdfast::client
