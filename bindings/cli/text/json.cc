#include "bindings/cli/text/json.h"

#include <algorithm>
#include <set>

#include "lockcore/base/lease_text.h"
#include "lockcore/locks/validate.h"
#include "lockcore/store/new_cell.h"

namespace holdfast::cli {
namespace {

rpc::JsonWriter new_object() {
  rpc::JsonWriter out;
  out.begin_object();
  return out;
}

rpc::JsonWriter begin_backup(const std::string& file, const store::BackupInfo& info) {
  rpc::JsonWriter out = new_object();
  out.text("file", file).large("slot", info.meta.applied.value);
  out.large("revision", info.meta.revision.value).large("at", info.meta.wall_ms);
  out.count("leases", info.leases).count("locks", info.locks).count("holds", info.holds);
  out.count("waiters", info.waiters).count("clients", info.clients).count("events", info.events);
  out.count("bytes", info.bytes);
  return out;
}

// The live leases that have a lock or a key, by descending TTL plus lock-delay.
std::vector<const base::LeaseRow*> longest_holders(const base::StateRows& rows) {
  constexpr size_t kMaxHolders = 20;
  std::set<base::LeaseId> in_use;
  for (const base::HoldRow& hold : rows.holds) in_use.insert(hold.lease);
  for (const base::KeyRow& key : rows.keys) in_use.insert(key.lease);
  std::vector<const base::LeaseRow*> holders;
  for (const base::LeaseRow& lease : rows.leases) {
    if (lease.ended == 0 && in_use.contains(lease.id)) holders.push_back(&lease);
  }
  std::ranges::stable_sort(holders, std::greater{}, [](const base::LeaseRow* lease) {
    return lease->ttl_ms + lease->lock_delay_ms;
  });
  holders.resize(std::min(holders.size(), kMaxHolders));
  return holders;
}

}  // namespace

std::string to_json(const Acquired& acquired) {
  rpc::JsonWriter out = new_object();
  out.text("lock", acquired.lock).text("lease", acquired.lease).large("token", acquired.token);
  out.large("deadline", acquired.deadline_ms);
  rpc::write_permit_numbers(out, acquired.permit_numbers);
  return out.end_object().take();
}

std::string to_json(const OpenedLease& lease) {
  rpc::JsonWriter out = new_object();
  out.text("lease", lease.id).text("secret", lease.secret).count("ttlMs", lease.ttl.count());
  return out.end_object().take();
}

std::string to_json(const LockInfo& lock, const Estimates& estimates) {
  rpc::JsonWriter out = new_object();
  rpc::write_fields(out, lock, estimates);
  return out.end_object().take();
}

std::string to_json(const TopView& view) {
  rpc::JsonWriter out = new_object();
  rpc::write_object(out, "status", view.status);
  out.begin_array("contended");
  for (const auto& lock : view.contended) {
    out.begin_object().text("lock", lock.lock).count("waiters", lock.waiters);
    out.large("oldestSince", lock.oldest_since_ms).count("longestMs", lock.longest.count());
    out.end_object();
  }
  out.end_array().begin_array("waits");
  for (const auto& wait : view.waits) {
    out.begin_object().text("lock", wait.lock).text("lease", wait.lease).text("where", wait.where);
    out.text("user", wait.user).text("program", wait.program).large("since", wait.since_ms);
    out.count("ageMs", wait.age.count()).end_object();
  }
  out.end_array().begin_array("owners");
  for (const auto& owner : view.owners) {
    out.begin_object().text("where", owner.where).text("user", owner.user);
    out.text("program", owner.program).count("holds", owner.holds).end_object();
  }
  return out.end_array().end_object().take();
}

std::string members_to_json(const CellStatus& status) {
  rpc::JsonWriter out = new_object();
  rpc::write_members(out, status);
  return out.end_object().take();
}

std::string to_json(const Membership& membership) {
  rpc::JsonWriter out = new_object();
  out.count("configVersion", membership.version).begin_array("members");
  for (const Member& member : membership.members) {
    out.begin_object().count("id", member.id).text("address", member.address);
    out.flag("voter", member.voter).end_object();
  }
  return out.end_array().count("level", membership.level).end_object().take();
}

std::string leader_to_json(uint64_t leader, const std::string& address) {
  return new_object().count("leader", leader).text("address", address).end_object().take();
}

std::string to_json(const BenchResult& result) {
  rpc::JsonWriter out = new_object();
  out.text("workload", result.workload).count("clients", result.clients);
  out.count("connections", result.connections).real("seconds", result.seconds);
  out.count("operations", result.operations).real("opsPerSecond", result.ops_per_second);
  out.real("p50Us", result.p50_us).real("p90Us", result.p90_us).real("p99Us", result.p99_us);
  out.real("p999Us", result.p999_us).real("maxUs", result.max_us).count("errors", result.errors);
  return out.end_object().take();
}

std::string to_json(const CheckResult& result) {
  rpc::JsonWriter out = new_object();
  out.large("slot", result.slot).flag("agrees", result.agrees).flag("complete", result.complete);
  out.flag("deep", result.deep).begin_array("nodes");
  for (const CheckResult::Node& node : result.nodes) {
    out.begin_object().count("id", node.id).text("name", node.name).text("verdict", node.verdict);
    if (node.digest != 0) out.text("digest", hex_digits(node.digest));
    if (!node.damage.empty()) out.text("damage", node.damage);
    if (!node.cell.empty()) out.text("cell", node.cell);
    out.end_object();
  }
  return out.end_array().end_object().take();
}

std::string backup_to_json(const std::string& file, const store::BackupInfo& info) {
  return begin_backup(file, info).end_object().take();
}

std::string directory_to_json(const std::string& dir, const store::BackupInfo& info,
                              const base::StateRows& rows) {
  rpc::JsonWriter out = begin_backup(dir, info);
  out.flag("rulesEnabled", info.meta.rules_enabled).begin_array("longestHolders");
  for (const base::LeaseRow* lease : longest_holders(rows)) {
    out.begin_object().text("lease", base::lease_text(lease->id));
    out.count("ttlMs", lease->ttl_ms).count("lockDelayMs", lease->lock_delay_ms);
    out.text("host", lease->owner->host).count("pid", lease->owner->pid);
    out.text("program", lease->owner->program).end_object();
  }
  return out.end_array().end_object().take();
}

std::string restored_to_json(uint64_t node, const std::string& dir, const store::NewCell& cell) {
  rpc::JsonWriter out = new_object();
  out.count("id", node).text("dataDir", dir).text("cell", hex_digits(cell.config.cell.value));
  return out.large("revision", cell.revision.value).end_object().take();
}

std::string to_json(const TortureResult& result) {
  rpc::JsonWriter out = new_object();
  out.count("clients", result.clients).real("seconds", result.seconds);
  out.count("grants", result.grants).count("notAcquired", result.not_acquired);
  out.count("unavailable", result.unavailable).count("leasesLost", result.leases_lost);
  out.count("fenced", result.fenced).count("violations", result.violations);
  return out.flag("passed", result.violations == 0).end_object().take();
}

std::string to_json(const std::string& election, const std::optional<Leader>& leader) {
  rpc::JsonWriter out = new_object();
  out.text("name", election);
  if (!leader) return out.null("leader").end_object().take();
  rpc::write_value(out.begin_object("leader"), leader->value);
  rpc::write_object(out.large("token", leader->token), "owner", leader->owner);
  return out.end_object().end_object().take();
}

std::string to_json(const std::vector<std::string>& columns, const std::vector<SqlValue>& row) {
  rpc::JsonWriter out = new_object();
  for (size_t i = 0; i < row.size(); ++i) {
    if (const auto* integer = std::get_if<int64_t>(&row[i])) {
      out.large(columns[i], *integer);
    } else if (const auto* real = std::get_if<double>(&row[i])) {
      out.real(columns[i], *real);
    } else if (const auto* string = std::get_if<std::string>(&row[i])) {
      out.text(columns[i], *string);
    } else if (const auto* blob = std::get_if<std::vector<unsigned char>>(&row[i])) {
      const std::string bytes(blob->begin(), blob->end());
      out.text(columns[i], locks::is_utf8(bytes) ? bytes : rpc::base64_text(bytes));
    } else {
      out.null(columns[i]);
    }
  }
  return out.end_object().take();
}

std::string renewed_to_json(const std::string& lease, int64_t deadline_ms) {
  return new_object().text("lease", lease).large("deadline", deadline_ms).end_object().take();
}

std::string answer_to_json(const std::string& lock, LockQuestion question, bool answer) {
  const char* name = question == LockQuestion::free   ? "free"
                     : question == LockQuestion::held ? "held"
                                                      : "valid";
  return new_object().text("lock", lock).flag(name, answer).end_object().take();
}

std::string error_to_json(const std::string& code, const std::string& message,
                          const std::vector<std::pair<std::string, std::string>>& detail) {
  rpc::JsonWriter out = new_object();
  rpc::write_error(out, code, message, detail);
  return out.end_object().take();
}

}  // namespace holdfast::cli
