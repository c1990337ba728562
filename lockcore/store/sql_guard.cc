#include "lockcore/store/sql_guard.h"

#include <string>
#include <string_view>

#include "lockcore/base/assert.h"

namespace holdfast::store {
namespace {

constexpr int kStepsPerLook = 200;

// They compute a value from their arguments and do nothing else. Others load code, hand out
// pointers or write to the log, and each build of SQLite may have more of those.
constexpr std::string_view kHarmless =
    " -> ->> abs avg ceil ceiling char coalesce count cume_dist current_date current_time"
    " current_timestamp date datetime dense_rank exp first_value floor format glob group_concat hex"
    " ifnull iif instr json json_array json_array_length json_extract json_group_array"
    " json_group_object json_object json_quote json_type json_valid julianday lag last_value lead"
    " length like ln log log10 log2 lower ltrim max min mod nth_value ntile nullif percent_rank pow"
    " power printf quote random randomblob rank replace round row_number rtrim sign sqlite_version"
    " sqrt strftime substr substring sum time total trim trunc typeof unicode unixepoch upper"
    " zeroblob ";

// SQLite's own limit is one for the process: at it the threads that write would fail too. So its
// allocator is wrapped, and counts on a thread that has a budget.
struct MemoryBudget {
  int64_t left = 0;
  bool is_spent = false;
};
thread_local std::optional<MemoryBudget> budget;
sqlite3_mem_methods plain_memory;

bool may_resize(void* block, int bytes) {
  if (!budget) return true;
  const int more = bytes - (block == nullptr ? 0 : plain_memory.xSize(block));
  if (more > budget->left) {
    budget->is_spent = true;
    return false;
  }
  budget->left -= more;
  return true;
}

bool count_memory() noexcept {
  // SQLite's own statistics take one mutex for all threads, with every allocation.
  sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
  if (sqlite3_config(SQLITE_CONFIG_GETMALLOC, &plain_memory) != SQLITE_OK) return false;
  sqlite3_mem_methods counted = plain_memory;
  counted.xMalloc = [](int bytes) {
    return may_resize(nullptr, bytes) ? plain_memory.xMalloc(bytes) : nullptr;
  };
  counted.xRealloc = [](void* block, int bytes) {
    return may_resize(block, bytes) ? plain_memory.xRealloc(block, bytes) : nullptr;
  };
  counted.xFree = [](void* block) {
    may_resize(block, 0);
    plain_memory.xFree(block);
  };
  return sqlite3_config(SQLITE_CONFIG_MALLOC, &counted) == SQLITE_OK;
}
const bool counts_memory = count_memory();  // before anything uses SQLite

base::Error given_up(const char* why, const char* limit, int64_t value) {
  return {base::ErrorCode::kResourceExhausted,
          std::string("the query took ") + why + " and was cancelled: ask for less",
          {{"limit", limit}, {"value", std::to_string(value)}}};
}

// The secret with which a lease is adopted, and the recorded answers, some of which tell one.
bool is_secret(std::string_view table, std::string_view column) {
  return (table == "lease" && column == "secret") || (table == "answer" && column == "answer");
}

std::string_view or_empty(const char* text) {
  return text == nullptr ? std::string_view() : std::string_view(text);
}

}  // namespace

SqlGuard::SqlGuard(sqlite3* db, const std::atomic<bool>* stop)
    : db_(db),
      stop_(stop),
      deadline_(std::chrono::steady_clock::now() + std::chrono::seconds(kMaxSeconds)) {
  HF_ASSERT(counts_memory);
  budget = MemoryBudget{kMaxMemoryBytes};
  sqlite3_set_authorizer(db_, &SqlGuard::authorize, this);
  sqlite3_progress_handler(db_, kStepsPerLook, &SqlGuard::on_steps, this);
}

SqlGuard::~SqlGuard() {
  budget.reset();
  sqlite3_progress_handler(db_, 0, nullptr, nullptr);
  sqlite3_set_authorizer(db_, nullptr, nullptr);
}

std::optional<base::Error> SqlGuard::refusal() const {
  if (budget->is_spent) return given_up("too much memory", "sqlMemory", kMaxMemoryBytes);
  return refusal_;
}

int SqlGuard::authorize(void* self, int action, const char* first, const char* second, const char*,
                        const char*) {
  switch (action) {
    case SQLITE_SELECT:
    case SQLITE_RECURSIVE: return SQLITE_OK;
    case SQLITE_READ:
      // Reads as NULL: SELECT * goes on.
      return is_secret(or_empty(first), or_empty(second)) ? SQLITE_IGNORE : SQLITE_OK;
    case SQLITE_FUNCTION: {
      const std::string name(or_empty(second));
      if (kHarmless.find(' ' + name + ' ') != std::string_view::npos) return SQLITE_OK;
      static_cast<SqlGuard*>(self)->refusal_ = {
          base::ErrorCode::kInvalidArgument,
          "function " + name + "() is not allowed; these are:" +
              std::string(kHarmless.substr(0, kHarmless.size() - 1)),
          {}};
      return SQLITE_DENY;
    }
    default: return SQLITE_DENY;
  }
}

int SqlGuard::on_steps(void* self) {
  SqlGuard& guard = *static_cast<SqlGuard*>(self);
  guard.steps_left_ -= kStepsPerLook;
  if (guard.steps_left_ <= 0) guard.refusal_ = given_up("too long", "sqlSteps", kMaxSteps);
  if (std::chrono::steady_clock::now() >= guard.deadline_ ||
      (guard.stop_ != nullptr && *guard.stop_)) {
    guard.refusal_ = given_up("too long", "sqlSeconds", kMaxSeconds);
  }
  return guard.refusal_ ? 1 : 0;  // not 0: SQLITE_INTERRUPT
}

}  // namespace holdfast::store
