#include "bindings/python/src/process.h"

#include <holdfast/holdfast.h>
#include <pthread.h>

#include <atomic>

namespace holdfast::python {

namespace {

std::atomic<uint64_t> forks{0};
const int fork_watch = pthread_atfork(nullptr, nullptr, [] { ++forks; });

}  // namespace

uint64_t count_forks() {
  return forks;
}

ProcessBound::ProcessBound() : forks_(forks) {}

bool ProcessBound::is_foreign() const {
  return forks_ != forks;
}

void ProcessBound::check_process() const {
  if (is_foreign()) {
    throw Error(Code::forked,
                "this call belongs to the parent process; call connect() again after a fork");
  }
}

}  // namespace holdfast::python
