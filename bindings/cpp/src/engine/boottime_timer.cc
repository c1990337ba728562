// BoottimeTimer: a timerfd, polled by the loop.
#include "bindings/cpp/src/engine/boottime_timer.h"

#include <sys/timerfd.h>
#include <unistd.h>

#include <system_error>

#include "rpc/loop/boottime.h"

namespace holdfast::client {

struct BoottimeTimer::Handle {
  uv_poll_t poll;
  int fd = -1;
  BoottimeTimer* owner = nullptr;  // null: closing
  std::function<void()> on_time;
};

BoottimeTimer::BoottimeTimer(uv_loop_t& loop, std::function<void()> on_time)
    : handle_(new Handle{}) {
  handle_->fd = timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
  if (handle_->fd < 0) {
    delete handle_;
    throw std::system_error(errno, std::generic_category(), "timerfd_create");
  }
  handle_->owner = this;
  handle_->on_time = std::move(on_time);
  handle_->poll.data = handle_;
  uv_poll_init(&loop, &handle_->poll, handle_->fd);
  uv_poll_start(&handle_->poll, UV_READABLE, [](uv_poll_t* poll, int, int) {
    auto* handle = static_cast<Handle*>(poll->data);
    uint64_t expirations;
    if (read(handle->fd, &expirations, sizeof expirations) < 0 || handle->owner == nullptr) return;
    base::Instant& armed = handle->owner->armed_;
    if (rpc::boottime_now() < armed) return rpc::arm_timerfd(handle->fd, armed);
    armed = base::kNever;
    handle->on_time();
  });
}

BoottimeTimer::~BoottimeTimer() {
  handle_->owner = nullptr;
  uv_poll_stop(&handle_->poll);
  uv_close(reinterpret_cast<uv_handle_t*>(&handle_->poll), [](uv_handle_t* closed) {
    auto* handle = static_cast<Handle*>(closed->data);
    close(handle->fd);
    delete handle;
  });
}

void BoottimeTimer::arm(base::Instant at) {
  if (at >= armed_) return;
  armed_ = at;
  rpc::arm_timerfd(handle_->fd, at);
}

}  // namespace holdfast::client
