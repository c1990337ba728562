// Error codes and modes by name, errors, deadlines, the version.
#include <holdfast/holdfast.h>
#include <time.h>

#include <algorithm>

#include "bindings/cpp/src/api/cell_state.h"
#include "lockcore/base/assert.h"
#include "lockcore/base/printable_line.h"
#include "lockcore/locks/modes.h"

namespace holdfast {

std::string_view code_name(Code code) {
  switch (code) {
    case Code::internal: return "internal";
    case Code::invalid_argument: return "invalidArgument";
    case Code::lease_not_found: return "leaseNotFound";
    case Code::not_held: return "notHeld";
    case Code::would_block: return "wouldBlock";
    case Code::timeout: return "timeout";
    case Code::cancelled: return "cancelled";
    case Code::deadlock: return "deadlock";
    case Code::lock_delay: return "lockDelay";
    case Code::conflict: return "conflict";
    case Code::compacted: return "compacted";
    case Code::not_leader: return "notLeader";
    case Code::unavailable: return "unavailable";
    case Code::resource_exhausted: return "resourceExhausted";
    case Code::permission_denied: return "permissionDenied";
    case Code::unauthenticated: return "unauthenticated";
    case Code::unsupported: return "unsupported";
    // On the wire there is one word for a lease or lock that isn't there any more.
    case Code::lease_lost: return "leaseNotFound";
    case Code::lock_lost: return "notHeld";
    case Code::already_held: return "alreadyHeld";
    case Code::fenced: return "fenced";
    case Code::forked: return "forked";
  }
  return "internal";
}

std::string_view mode_name(Mode mode) {
  return base::mode_name(detail::to_core(mode));
}

bool go_together(Mode one, Mode other) {
  return (locks::conflicts_of(detail::to_core(one)) & locks::set_of(detail::to_core(other))) == 0;
}

std::optional<Mode> mode_named(std::string_view name) {
  if (name == "protected-read") return Mode::shared;
  for (const Mode mode : {Mode::null, Mode::concurrent_read, Mode::concurrent_write, Mode::shared,
                          Mode::protected_write, Mode::exclusive}) {
    if (mode_name(mode) == name) return mode;
  }
  return std::nullopt;
}

// A message may quote another user's text, such as a drain's reason. The details stay exact.
Error::Error(Code code, const std::string& message,
             std::vector<std::pair<std::string, std::string>> detail)
    : std::runtime_error(base::printable_line(message)), code_(code), detail_(std::move(detail)) {}
// A copy has a text of its own: ThreadSanitizer can't see how libstdc++ shares one.
Error::Error(const Error& other) : Error(other.code_, other.what(), other.detail_) {}
Error& Error::operator=(const Error& other) {
  return *this = Error(other);
}

namespace {

int64_t clock_ns(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return time.tv_sec * 1'000'000'000 + time.tv_nsec;
}

}  // namespace

Deadline Deadline::now() {
  return {nanoseconds(clock_ns(CLOCK_BOOTTIME))};
}

nanoseconds Deadline::remaining() const {
  return std::max(boottime - now().boottime, nanoseconds(0));
}

int64_t Deadline::unix_ms() const {
  const int64_t wall = clock_ns(CLOCK_REALTIME);  // first: the result may come too early
  return (wall + boottime.count() - clock_ns(CLOCK_BOOTTIME)) / 1'000'000;
}

std::string_view version() {
  return HOLDFAST_VERSION;
}

namespace detail {

Deadline to_deadline(base::Instant end) {
  return {nanoseconds(rpc::slewed_boottime(end))};
}

Error to_error(const Failure& failure) {
  return Error(failure.code, failure.message, failure.detail);
}

Engine::Done report(Finished done) {
  return [done = std::move(done)](Outcome&& outcome) {
    if (!done) return;
    auto* failure = std::get_if<Failure>(&outcome);
    if (failure == nullptr) return done(nullptr);
    Error error = to_error(*failure);
    done(&error);
  };
}

void CallEnd::tell(const Error* error) {
  if (error != nullptr) error_ = *error;
  sem_post(&told_);
}

void CallEnd::wait() {
  int cancels = 0;  // the call would write to the stack of a thread that was cancelled here
  pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancels);
  while (sem_wait(&told_) != 0) HF_ASSERT(errno == EINTR);
  pthread_setcancelstate(cancels, nullptr);
  if (error_) throw Error(*error_);
}

}  // namespace detail
}  // namespace holdfast
