// A set of processes, in memory that lockctl shares with its guard process. Either may add to it.
// Everything but the constructor is async-signal-safe.
#pragma once

#include <cstddef>
#include <cstdint>

#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

class SharedProcessSet {
 public:
  // Construct it before the guard is forked. Throws if the memory can't be mapped.
  explicit SharedProcessSet(size_t capacity);
  ~SharedProcessSet();
  SharedProcessSet(const SharedProcessSet&) = delete;
  SharedProcessSet& operator=(const SharedProcessSet&) = delete;

  void add(const ProcessInfo& process);
  // After more than `capacity` calls of add(), this is true for every process.
  bool may_contain(const ProcessInfo& process) const;
  void clear();

 private:
  size_t bytes() const { return (1 + capacity_) * sizeof(uint64_t); }

  const size_t capacity_;
  uint64_t* size_ = nullptr;  // the start of the mapping
  uint64_t* keys_ = nullptr;
};

}  // namespace holdfast::cli
