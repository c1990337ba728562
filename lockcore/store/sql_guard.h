// What people's SQL may do: read, for a while. Installed on the reader's connection around each of
// their questions.
#pragma once

#include <sqlite3.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>

#include "lockcore/base/error.h"

namespace holdfast::store {

class SqlGuard {
 public:
  static constexpr int64_t kMaxSteps = 200'000'000;  // of SQLite's machine
  static constexpr int64_t kMaxSeconds = 10;
  static constexpr int64_t kMaxMemoryBytes = int64_t{256} * 1024 * 1024;

  // Until destroyed: SELECT alone, harmless functions, no secrets, and these limits. The memory is
  // that which SQLite takes on this thread. `stop` may be null.
  SqlGuard(sqlite3* db, const std::atomic<bool>* stop);
  ~SqlGuard();
  SqlGuard(const SqlGuard&) = delete;
  SqlGuard& operator=(const SqlGuard&) = delete;

  // Why the guard ended the query, if it did.
  std::optional<base::Error> refusal() const;

 private:
  static int authorize(void* self, int action, const char* first, const char* second,
                       const char* database, const char* trigger);
  static int on_steps(void* self);

  sqlite3* const db_;
  const std::atomic<bool>* const stop_;
  const std::chrono::steady_clock::time_point deadline_;
  int64_t steps_left_ = kMaxSteps;
  std::optional<base::Error> refusal_;
};

}  // namespace holdfast::store
