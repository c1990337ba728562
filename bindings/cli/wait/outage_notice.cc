#include "bindings/cli/wait/outage_notice.h"

#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/text.h"

namespace holdfast::cli {
namespace {

constexpr std::chrono::seconds kAskEvery{1};

}  // namespace

void OutageNotice::look() {
  if (!trouble_.valid()) {
    if (context_.globals.quiet || Clock::now() - asked_at_ < kAskEvery) return;
    asked_at_ = Clock::now();
    const auto answer = std::make_shared<std::promise<std::optional<std::string>>>();
    trouble_ = answer->get_future();
    // verify is the cheapest request that needs a leader with a majority. Any result will do.
    cell_.verify_async("lockctl", 1, [answer](std::optional<bool>, const Error* error) {
      if (error != nullptr && is_outage(*error)) return answer->set_value(error->what());
      answer->set_value(std::nullopt);
    });
  }
  if (trouble_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
  const std::optional<std::string> trouble = trouble_.get();
  if (trouble && !gone_since_) {
    gone_since_ = asked_at_;
    note(context_, "the cell is gone (" + *trouble + "); waiting for it");
  } else if (!trouble && gone_since_) {
    const auto away = std::chrono::duration_cast<milliseconds>(Clock::now() - *gone_since_);
    gone_since_.reset();
    note(context_, "the cell is back after " + format_duration(away));
  }
}

}  // namespace holdfast::cli
