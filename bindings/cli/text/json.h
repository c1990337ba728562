// Results as JSON, one object on one line each. rpc/json writes those that the HTTP API shows too.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cli/text/results.h"
#include "holdfast/holdfast.h"
#include "rpc/results/to_json.h"

namespace holdfast::base {
struct StateRows;
}  // namespace holdfast::base

namespace holdfast::store {
struct BackupInfo;
struct NewCell;
}  // namespace holdfast::store

namespace holdfast::cli {

using rpc::hex_digits;
using rpc::leader_of;

enum class LockQuestion { free, held, valid };

// What `check` found.
struct CheckResult {
  struct Node {
    uint64_t id = 0;
    std::string name;
    std::string verdict;  // ok, differs, damaged, unreachable, not compared
    uint64_t digest = 0;  // 0: none
    std::string damage;
    std::string cell;  // if there are several
  };
  uint64_t slot = 0;
  bool agrees = true;    // all that answered
  bool complete = true;  // everybody was compared
  bool deep = false;
  std::vector<Node> nodes;
};
std::string to_json(const CheckResult& result);

// What `acquire` prints.
struct Acquired {
  std::string lock;
  std::string lease;
  uint64_t token = 0;
  int64_t deadline_ms = 0;  // unix time
  std::vector<uint32_t> permit_numbers = {};
};

// Of a result that rpc/results/to_json.h knows.
template <class Result>
std::string to_json(const Result& result) {
  rpc::JsonWriter out;
  rpc::write_object(out, {}, result);
  return out.take();
}

std::string to_json(const Acquired& acquired);
std::string to_json(const OpenedLease& lease);
std::string to_json(const LockInfo& lock, const Estimates& estimates = {});
std::string to_json(const BenchResult& result);
std::string backup_to_json(const std::string& file, const store::BackupInfo& info);
// A stopped node's data directory, with what a new cell must take into account.
std::string directory_to_json(const std::string& dir, const store::BackupInfo& info,
                              const base::StateRows& rows);
// A directory that was made for a node of the new cell.
std::string restored_to_json(uint64_t node, const std::string& dir, const store::NewCell& cell);
std::string to_json(const Membership& membership);
// Of `members`: the same as of `status`, seen as membership.
std::string members_to_json(const CellStatus& status);
std::string leader_to_json(uint64_t leader, const std::string& address);
std::string to_json(const TortureResult& result);
std::string to_json(const TopView& view);
std::string to_json(const std::string& election, const std::optional<Leader>& leader);
// A row of `sql`.
std::string to_json(const std::vector<std::string>& columns, const std::vector<SqlValue>& row);
std::string renewed_to_json(const std::string& lease, int64_t deadline_ms);
// {"lock":…,"free":true} or {"lock":…,"held":true}
std::string answer_to_json(const std::string& lock, LockQuestion question, bool answer);
std::string error_to_json(const std::string& code, const std::string& message,
                          const std::vector<std::pair<std::string, std::string>>& detail);

}  // namespace holdfast::cli
