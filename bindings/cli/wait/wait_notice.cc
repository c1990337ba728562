#include "bindings/cli/wait/wait_notice.h"

#include <unistd.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "bindings/cli/text/names.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/wait/wait_estimate.h"

namespace holdfast::cli {
namespace {

constexpr milliseconds kSilence{1000};
constexpr size_t kMaxLines = 6;

// Whether the user may have meant -w: --timeout was given, and nothing limits the wait.
bool may_mean_wait(const Context& context, const AcquireOptions& options) {
  return context.globals.timeout_was_typed && !options.timeout();
}

}  // namespace

WaitNotice::WaitNotice(const Context& context, Cell cell, const AcquireOptions& options,
                       std::function<std::string()> lease)
    : context_(context), cell_(std::move(cell)), options_(options), lease_(std::move(lease)) {
  const bool is_read = context.globals.verbose || isatty(STDERR_FILENO) != 0;
  if (context.globals.quiet || options.timeout() == milliseconds(0)) return;
  if (!is_read && options.timeout()) return;
  try {
    thread_ = std::thread([this, is_read] { run(is_read); });
  } catch (const std::system_error&) {
    context.verbose("can't start a thread to report progress; still waiting for the lock");
  }
}

WaitNotice::~WaitNotice() {
  {
    const std::scoped_lock lock(mutex_);
    over_ = true;
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void WaitNotice::run(bool is_read) {
  const milliseconds timeout = context_.globals.timeout;
  // Without a terminal or -v, stay silent for at least --timeout: cron mails any output.
  milliseconds silence = is_read ? kSilence : std::max(kSilence, timeout);
  std::unique_lock lock(mutex_);
  for (milliseconds waited{0}; !changed_.wait_for(lock, silence, [this] { return over_; });) {
    waited += std::exchange(silence, kSilence);
    const std::string lease = lease_();
    if (lease.empty()) {
      if (waited < timeout + kSilence) continue;  // without a leader, the attempt fails by then
      return note(context_,
                  "the cell has not opened a lease in " + format_duration(waited) +
                      "; still waiting for it to respond. `lockctl status` or HOLDFAST_LOG=warning "
                      "may say why, and -w limits the wait");
    }
    if (!is_read && !may_mean_wait(context_, options_)) return;
    lock.unlock();
    const std::vector<std::string> lines = ask(lease);
    lock.lock();
    if (lines.empty() || over_) continue;
    for (const std::string& line : lines) note(context_, line);
    return;
  }
}

// Returns the notice's lines. Empty: the request isn't queued yet, or the cell doesn't respond.
std::vector<std::string> WaitNotice::ask(const std::string& lease) try {
  const Why why = cell_.why_lease(lease);
  if (why.blockers.empty()) return {};
  std::vector<std::string> lines = lines_of(why);
  if (lines.size() > kMaxLines) {
    lines.resize(kMaxLines);
    lines.back() = "and more: lockctl why --lease " + lease;
  }
  std::string first = "waiting for " + shown_name(options_.lock);
  for (const std::string& name : options_.more_locks) first += ", " + shown_name(name);
  if (options_.wait) first += " (at most " + format_duration(*options_.wait) + ")";
  lines.insert(lines.begin(), first + "; " + how_long(lease));
  if (may_mean_wait(context_, options_)) {
    lines.emplace_back(
        "this wait has no limit: --timeout limits each request to the cell, and "
        "-w limits the wait, as flock's --timeout does");
  }
  return lines;
} catch (const Error&) {
  return {};  // the wait itself reports persistent errors
}

std::string WaitNotice::how_long(const std::string& lease) {
  std::optional<milliseconds> longest;
  for (const LockWish& wish : options_.wishes()) {
    const LockInfo lock = cell_.describe(wish.name);
    const Estimates estimates = estimate_waits(cell_, lock);
    for (size_t i = 0; i < lock.waiters.size(); ++i) {
      if (lock.waiters[i].lease == lease) longest = std::max(longest, estimates[i]);
    }
  }
  if (!longest) return "can't estimate the wait: the lock has no recent history";
  if (longest->count() == 0) return "can't estimate the wait: it is held for longer than usual";
  return "by the last holds' durations, the wait may take " + format_duration(*longest);
}

}  // namespace holdfast::cli
