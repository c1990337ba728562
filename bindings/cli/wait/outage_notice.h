// Reports when the cell becomes unavailable and when it recovers, for subcommands that follow
// events. Otherwise an outage would look like a period without events.
#pragma once

#include <chrono>
#include <future>
#include <optional>
#include <string>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

class OutageNotice {
 public:
  OutageNotice(const Context& context, Cell cell) : context_(context), cell_(std::move(cell)) {}

  // Like `stream.next()` of a Watch or an Observer, but checks the cell while no events arrive.
  template <class Stream>
  auto next(Stream& stream) {
    for (;;) {
      auto item = stream.next(kLookEvery);
      if (item || stream.closed()) return item;
      look();
    }
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds kLookEvery{250};

  void look();

  const Context& context_;
  Cell cell_;
  // The result of the pending check: why no leader responded, or nullopt if one did.
  std::future<std::optional<std::string>> trouble_;
  Clock::time_point asked_at_ = Clock::now();
  std::optional<Clock::time_point> gone_since_;
};

}  // namespace holdfast::cli
