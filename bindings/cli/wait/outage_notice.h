// For the verbs that follow events: says when the cell is gone, and when it is back. Without that,
// an outage looks like a time in which nothing happens.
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

  // As `stream.next()` of a Watch or an Observer; while nothing comes it keeps an eye on the cell.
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
  // Of the question that is under way: why no leader answered, or nothing if one did.
  std::future<std::optional<std::string>> trouble_;
  Clock::time_point asked_at_ = Clock::now();
  std::optional<Clock::time_point> gone_since_;
};

}  // namespace holdfast::cli
