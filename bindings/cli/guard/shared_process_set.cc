#include "bindings/cli/guard/shared_process_set.h"

#include <sys/mman.h>

#include <atomic>

#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {
namespace {

using SharedWord = std::atomic_ref<uint64_t>;
static_assert(SharedWord::is_always_lock_free);

// A pid can be reused, so the key includes the start time.
uint64_t process_key(const ProcessInfo& process) {
  constexpr unsigned kPidBits = 22;  // the kernel's PID_MAX_LIMIT
  return process.started << kPidBits | static_cast<uint64_t>(process.pid);
}

}  // namespace

SharedProcessSet::SharedProcessSet(size_t capacity) : capacity_(capacity) {
  void* memory = mmap(nullptr, bytes(), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) throw_system_error("mmap");
  size_ = static_cast<uint64_t*>(memory);
  keys_ = size_ + 1;
}

SharedProcessSet::~SharedProcessSet() {
  munmap(size_, bytes());
}

void SharedProcessSet::add(const ProcessInfo& process) {
  const uint64_t index = SharedWord(*size_).fetch_add(1);
  if (index < capacity_) SharedWord(keys_[index]).store(process_key(process));
}

bool SharedProcessSet::may_contain(const ProcessInfo& process) const {
  const uint64_t size = SharedWord(*size_).load();
  if (size > capacity_) return true;
  for (uint64_t index = 0; index < size; ++index) {
    if (SharedWord(keys_[index]).load() == process_key(process)) return true;
  }
  return false;
}

void SharedProcessSet::clear() {
  SharedWord(*size_).store(0);
}

}  // namespace holdfast::cli
