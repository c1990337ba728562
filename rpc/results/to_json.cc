#include "rpc/results/to_json.h"

#include <algorithm>

#include "lockcore/base/printable_line.h"
#include "lockcore/locks/validate.h"
#include "rpc/results/later_fields.h"

namespace holdfast::rpc {
namespace {

template <class HolderOrWaiter>
void begin_claim(JsonWriter& out, const HolderOrWaiter& claim) {
  out.begin_object().text("lease", claim.lease).large("holder", claim.holder);
  out.text("mode", claim.mode).count("permits", claim.permits);
}

void write_holder(JsonWriter& out, const Holder& holder) {
  begin_claim(out, holder);
  out.large("token", holder.token).large("acquiredAt", holder.acquired_at_ms);
  write_object(out, "owner", holder.owner);
  out.count("ageMs", holder.age.count()).count("endsInMs", holder.ends_in.count());
  write_permit_numbers(out, later_fields<HoldLists>(holder).permit_numbers);
  if (holder.kept) out.flag("kept", true);
  out.end_object();
}

void write_waiter(JsonWriter& out, const Waiter& waiter, std::optional<milliseconds> estimate) {
  begin_claim(out, waiter);
  out.count("position", waiter.position).large("waitingSince", waiter.waiting_since_ms);
  write_object(out, "owner", waiter.owner);
  out.count("estimatedWaitMs", estimate ? estimate->count() : -1);
  out.count("ageMs", waiter.age.count()).large("converts", waiter.converts).end_object();
}

void write_blockers(JsonWriter& out, const std::vector<Blocker>& blockers) {
  out.begin_array("blockers");
  for (const Blocker& blocker : blockers) {
    out.begin_object().text("lock", blocker.lock).text("kind", blocker.kind);
    out.text("lease", blocker.lease).large("holder", blocker.holder).text("mode", blocker.mode);
    out.count("permits", blocker.permits).large("token", blocker.token);
    out.count("position", blocker.position).count("ageMs", blocker.age.count());
    out.count("remainingMs", blocker.remaining.count());
    write_object(out, "owner", blocker.owner);
    out.flag("seen", blocker.seen);
    write_blockers(out, blocker.blockers);
    if (blocker.kept) out.flag("kept", true);
    out.end_object();
  }
  out.end_array();
}

void write_limits(JsonWriter& out, JsonName name, const QuotaLimits& limits) {
  out.begin_object(name).count("leases", limits.leases).count("locks", limits.locks);
  out.count("waiters", limits.waiters).count("bytes", limits.bytes).end_object();
}

template <class Policy>
void write_origin(JsonWriter& out, const Policy& policy) {
  out.text("reason", policy.reason).text("by", policy.by).large("since", policy.since_ms);
}

// -- nodes ----------------------------------------------------------------------------------------

void begin_node(JsonWriter& out, const NodeStatus& node) {
  out.begin_object().count("id", node.id).text("name", node.name);
  out.text("address", node.address).text("role", node.role);
}

void write_progress(JsonWriter& out, const NodeStatus& node) {
  out.count("pid", node.pid).text("version", node.version).text("ballot", node.ballot);
  out.large("chosen", node.chosen).large("applied", node.applied);
  out.large("recorded", node.recorded).count("lag", node.lag);
}

void write_clock(JsonWriter& out, const NodeStatus& node) {
  out.begin_object("clock").count("ppm", node.clock_ppm.value_or(0));
  out.count("errorPpm", node.clock_error_ppm).flag("known", node.clock_ppm.has_value());
  out.text("trouble", node.clock_trouble).flag("standsBack", node.clock_stands_back);
  out.large("wall", node.wall_clock_ms).text("wallTrouble", node.wall_clock_trouble).end_object();
}

void write_snapshot(JsonWriter& out, const NodeStatus& node) {
  out.begin_object("snapshot").count("source", node.snapshot_from);
  out.count("bytes", node.snapshot_bytes).count("total", node.snapshot_total).end_object();
}

void write_protection(JsonWriter& out, const Protection& protection) {
  out.text("tls", protection.tls);
  out.large("certificateExpiresAt", protection.certificate_expires_at_ms);
  out.texts("accessWarnings", protection.warnings).begin_array("withoutTls");
  for (const Protection::PlainHost& host : protection.without_tls) {
    out.begin_object().text("host", host.host).count("connections", host.connections);
    out.count("ageMs", host.age.count()).end_object();
  }
  out.end_array();
}

void write_node(JsonWriter& out, const NodeStatus& node) {
  const NodeTexts texts = later_fields<NodeTexts>(node);
  begin_node(out, node);
  write_progress(out, node);
  out.text("waitingFor", node.waiting_for).count("leases", node.leases).count("locks", node.locks);
  out.count("holds", node.holds).count("waiters", node.waiters);
  out.count("logBytes", node.log_bytes).count("stateBytes", node.state_bytes);
  write_clock(out, node);
  out.count("damaged", node.damaged).large("mendsThrough", node.mends_through);
  write_snapshot(out, node);
  out.count("level", node.level);
  out.begin_object("disk").count("free", node.disk_free).count("size", node.disk_size);
  out.text("trouble", node.disk_trouble).end_object().text("away", node.away);
  write_protection(out, texts.protection);
  out.text("certificate", texts.certificate).text("timerTrouble", texts.timer_trouble).end_object();
}

void write_member(JsonWriter& out, const NodeStatus& node) {
  begin_node(out, node);
  out.flag("voter", node.voter);
  write_progress(out, node);
  out.count("logBytes", node.log_bytes).count("stateBytes", node.state_bytes);
  write_clock(out, node);
  write_snapshot(out, node);
  out.count("level", node.level);
  out.text("certificate", later_fields<NodeTexts>(node).certificate).end_object();
}

void write_findings(JsonWriter& out, const CellStatus& status) {
  out.begin_array("findings");
  for (const Finding& finding : later_fields<CellLists>(status).findings) {
    out.begin_object().text("code", finding.code).text("severity", finding.severity);
    if (finding.node != 0) out.count("node", finding.node);
    out.text("message", finding.message).text("advice", finding.advice).end_object();
  }
  out.end_array();
}

void write_other_cells(JsonWriter& out, const CellStatus& status,
                       void (*write_cell)(JsonWriter&, const CellStatus&)) {
  if (status.others.empty()) return;
  out.begin_array("otherCells");
  for (const CellStatus& other : status.others) {
    write_cell(out.begin_object(), other);
    out.end_object();
  }
  out.end_array();
}

}  // namespace

void write_fields(JsonWriter& out, const CellStatus& status) {
  out.text("cell", status.cell).count("leader", leader_of(status));
  out.large("revision", status.revision).begin_array("nodes");
  for (const NodeStatus& node : status.nodes) write_node(out, node);
  out.end_array().count("level", status.level).count("mayFail", status.may_fail);
  write_findings(out, status);
  write_other_cells(out, status, write_fields);
}

void write_members(JsonWriter& out, const CellStatus& status) {
  out.text("cell", status.cell).count("leader", leader_of(status));
  out.count("configVersion", status.config_version).begin_array("members");
  for (const NodeStatus& node : status.nodes) write_member(out, node);
  out.end_array().count("level", status.level);
  write_other_cells(out, status, write_members);
}

uint64_t leader_of(const CellStatus& status) {
  const auto leader = std::ranges::find(status.nodes, "leader", &NodeStatus::role);
  return leader == status.nodes.end() ? 0 : leader->id;
}

std::string hex_digits(uint64_t number) {
  std::string text(16, '0');
  for (size_t i = text.size(); i-- > 0; number >>= 4U) text[i] = "0123456789abcdef"[number & 15U];
  return text;
}

void write_fields(JsonWriter& out, const Identity& identity) {
  out.text("name", identity.name).texts("groups", identity.groups).text("via", identity.via);
  out.text("certificate", identity.certificate).large("expiresAt", identity.expires_at_ms);
  out.flag("expired", identity.expired).flag("localAdmin", identity.local_admin);
}

// -- locks and leases -----------------------------------------------------------------------------

void write_fields(JsonWriter& out, const Owner& owner) {
  out.text("host", owner.host).count("pid", owner.pid).text("bootId", owner.boot_id);
  out.text("program", owner.program).text("user", owner.user).text("reason", owner.reason);
  out.text("version", owner.version).large("startedAt", static_cast<uint64_t>(owner.started_at_ms));
  if (const std::string name = later_fields<Proven>(owner).name; name != "*") {
    out.text("name", name);
  }
}

void write_value(JsonWriter& out, const std::string& value) {
  locks::is_utf8(value) ? out.text("value", value) : out.text("valueBase64", base64_text(value));
}

void write_permit_numbers(JsonWriter& out, const std::vector<uint32_t>& numbers) {
  if (numbers.empty()) return;
  out.begin_array("permitNumbers");
  for (const uint32_t number : numbers) out.count({}, number);
  out.end_array();
}

void write_holds(JsonWriter& out, const std::vector<std::pair<std::string, uint64_t>>& holds) {
  out.begin_array("holds");
  for (const auto& [lock, token] : holds) {
    out.begin_object().text("lock", lock).large("token", token).end_object();
  }
  out.end_array();
}

void write_fields(JsonWriter& out, const LockInfo& lock,
                  const std::vector<std::optional<milliseconds>>& estimates) {
  out.text("name", lock.name).text("kind", lock.kind).text("mode", lock.mode);
  out.count("capacity", lock.capacity).begin_array("holders");
  for (const Holder& holder : lock.holders) write_holder(out, holder);
  out.end_array().begin_array("waiters");
  for (size_t i = 0; i < lock.waiters.size(); ++i) {
    write_waiter(out, lock.waiters[i], i < estimates.size() ? estimates[i] : std::nullopt);
  }
  out.end_array().count("delayRemaining", lock.delay_remaining.count());
  const bool is_text = locks::is_utf8(lock.value);
  is_text && !lock.value.empty() ? out.text("value", lock.value) : out.null("value");
  out.large("revision", lock.revision).text("drain", lock.drain);
  if (!is_text) write_value(out, lock.value);
  out.count("holderCount", lock.holder_count).count("waiterCount", lock.waiter_count);
}

void write_fields(JsonWriter& out, const LeaseInfo& lease) {
  out.text("lease", lease.lease).count("ttlMs", lease.ttl.count());
  out.count("remainingMs", std::max<int64_t>(lease.remaining.count(), 0));
  out.large("openedAt", lease.opened_at_ms);
  write_object(out, "owner", lease.owner);
  write_holds(out, lease.holds);
  out.count("waits", lease.waits).count("ageMs", lease.age.count());
  out.count("holdCount", lease.hold_count);
  const auto keys = later_fields<LeaseKeys>(lease);
  if (!keys.count) return;
  out.begin_array("keys");
  for (const std::string& name : keys.names) out.text({}, name);
  out.end_array().count("keyCount", *keys.count);
}

void write_fields(JsonWriter& out, const Event& event) {
  out.large("revision", event.revision).text("type", event.type).text("name", event.name);
  write_value(out, event.value);
  out.large("token", event.token).text("lease", event.lease);
  write_object(out, "owner", event.owner);
  out.text("cause", event.cause).large("at", event.at_ms).text("mode", event.mode);
  out.count("permits", event.permits).count("waitedMs", event.waited.count());
  out.count("heldMs", event.held.count()).text("note", event.note);
  write_permit_numbers(out, later_fields<HoldLists>(event).permit_numbers);
}

void write_fields(JsonWriter& out, const Why& why) {
  out.text("name", why.name).text("text", why.text);
  write_blockers(out, why.blockers);
  out.flag("truncated", why.truncated);
}

// -- keys and policies ----------------------------------------------------------------------------

void write_fields(JsonWriter& out, const KeyValue& pair) {
  out.text("key", pair.key).bytes("value", pair.value);
  out.large("createRevision", pair.create_revision).large("revision", pair.revision);
  out.count("version", pair.version);
  pair.lease.empty() ? out.null("lease") : out.text("lease", pair.lease);
}

void write_fields(JsonWriter& out, const TxnResult& result) {
  out.flag("succeeded", result.succeeded).large("revision", result.revision).begin_array("results");
  for (const TxnOpResult& each : result.results) {
    if (each.kind == TxnOp::Kind::remove) {
      out.flag({}, each.removed);
    } else if (each.pair) {
      write_object(out, {}, *each.pair);
    } else {
      out.null({});
    }
  }
  out.end_array();
}

void write_fields(JsonWriter& out, const Drain& drain) {
  write_origin(out.text("prefix", drain.prefix), drain);
  out.count("ageMs", drain.age.count());
}

void write_fields(JsonWriter& out, const Quota& quota) {
  out.text(quota.of_owner ? "owner" : "prefix", quota.name);
  write_limits(out, "limits", quota.limits);
  write_limits(out, "used", quota.used);
  write_origin(out, quota);
  out.count("ageMs", quota.age.count());
}

void write_fields(JsonWriter& out, const Capacity& capacity) {
  write_origin(out.text("name", capacity.name).count("capacity", capacity.capacity), capacity);
}

void write_error(JsonWriter& out, std::string_view code, std::string_view message,
                 const std::vector<std::pair<std::string, std::string>>& detail) {
  out.begin_object("error").text("code", code).text("message", base::printable_line(message));
  for (const auto& [name, value] : detail) out.text(name, value);
  out.end_object();
}

}  // namespace holdfast::rpc
