#include "bindings/python/src/values.h"

#include <string>
#include <utility>

namespace py = pybind11;

namespace holdfast::python {

namespace {

// Builds the dict of one result.
class Fields {
 public:
  // A copy in each of its many callers would only cost compile time.
  template <class Value>
  [[gnu::noinline]] Fields& add(const char* name, const Value& value) {
    if (PyDict_SetItemString(dict_.ptr(), name, to_python(value).ptr()) != 0) {
      throw py::error_already_set();
    }
    return *this;
  }
  py::object dict() { return std::move(dict_); }

 private:
  py::dict dict_;
};

// A wall time in seconds, as time.time() gives it.
double wall_seconds(int64_t unix_ms) {
  return static_cast<double>(unix_ms) / 1e3;
}

}  // namespace

// -- locks and leases -----------------------------------------------------------------------------

py::object to_python(const Owner& owner) {
  return Fields()
      .add("host", owner.host)
      .add("pid", owner.pid)
      .add("boot_id", owner.boot_id)
      .add("program", owner.program)
      .add("user", owner.user)
      .add("reason", owner.reason)
      .add("version", owner.version)
      .add("started_at", wall_seconds(owner.started_at_ms))
      .add("name", proven_of(owner).name)
      .dict();
}

py::object to_python(const Holder& holder) {
  return Fields()
      .add("lease", holder.lease)
      .add("holder", holder.holder)
      .add("mode", holder.mode)
      .add("permits", holder.permits)
      .add("token", holder.token)
      .add("acquired_at", wall_seconds(holder.acquired_at_ms))
      .add("owner", holder.owner)
      .add("age", holder.age)
      .add("ends_in", holder.ends_in)
      .add("kept", holder.kept)
      .add("permit_numbers", permit_numbers_of(holder))
      .dict();
}

py::object to_python(const Waiter& waiter) {
  return Fields()
      .add("lease", waiter.lease)
      .add("holder", waiter.holder)
      .add("mode", waiter.mode)
      .add("permits", waiter.permits)
      .add("position", waiter.position)
      .add("waiting_since", wall_seconds(waiter.waiting_since_ms))
      .add("owner", waiter.owner)
      .add("age", waiter.age)
      .add("converts", waiter.converts)
      .dict();
}

py::object to_python(const LockInfo& lock) {
  return Fields()
      .add("name", lock.name)
      .add("kind", lock.kind)
      .add("mode", lock.mode)
      .add("capacity", lock.capacity)
      .add("holders", lock.holders)
      .add("waiters", lock.waiters)
      .add("delay_remaining", lock.delay_remaining)
      .add("value", py::bytes(lock.value))
      .add("revision", lock.revision)
      .add("as_of", lock.as_of)
      .add("drain", lock.drain)
      .add("holder_count", lock.holder_count)
      .add("waiter_count", lock.waiter_count)
      .dict();
}

py::object to_python(const LeaseInfo& lease) {
  return Fields()
      .add("lease", lease.lease)
      .add("ttl", lease.ttl)
      .add("remaining", lease.remaining)
      .add("opened_at", wall_seconds(lease.opened_at_ms))
      .add("owner", lease.owner)
      .add("holds", lease.holds)
      .add("waits", lease.waits)
      .add("age", lease.age)
      .add("hold_count", lease.hold_count)
      .dict();
}

py::object to_python(const Leader& leader) {
  return Fields()
      .add("value", py::bytes(leader.value))
      .add("token", leader.token)
      .add("owner", leader.owner)
      .dict();
}

// -- the history ----------------------------------------------------------------------------------

py::object to_python(const ::holdfast::Event& event) {
  return Fields()
      .add("revision", event.revision)
      .add("type", event.type)
      .add("name", event.name)
      .add("value", py::bytes(event.value))
      .add("token", event.token)
      .add("lease", event.lease)
      .add("owner", event.owner)
      .add("cause", event.cause)
      .add("at", wall_seconds(event.at_ms))
      .add("mode", event.mode)
      .add("permits", event.permits)
      .add("waited", event.waited)
      .add("held", event.held)
      .add("note", event.note)
      .add("permit_numbers", permit_numbers_of(event))
      .dict();
}

py::object to_python(const Blocker& blocker) {
  return Fields()
      .add("lock", blocker.lock)
      .add("kind", blocker.kind)
      .add("lease", blocker.lease)
      .add("holder", blocker.holder)
      .add("mode", blocker.mode)
      .add("permits", blocker.permits)
      .add("token", blocker.token)
      .add("position", blocker.position)
      .add("age", blocker.age)
      .add("remaining", blocker.remaining)
      .add("owner", blocker.owner)
      .add("seen", blocker.seen)
      .add("blockers", blocker.blockers)
      .add("kept", blocker.kept)
      .dict();
}

py::object to_python(const Why& why) {
  return Fields()
      .add("name", why.name)
      .add("text", why.text)
      .add("blockers", why.blockers)
      .add("truncated", why.truncated)
      .dict();
}

// -- keys and policies ----------------------------------------------------------------------------

py::object to_python(const KeyValue& pair) {
  return Fields()
      .add("key", pair.key)
      .add("value", py::bytes(pair.value))
      .add("create_revision", pair.create_revision)
      .add("revision", pair.revision)
      .add("version", pair.version)
      .add("lease", pair.lease)
      .dict();
}

py::object to_python(const KeyChange& change) {
  return py::make_tuple(change.key, to_python(change.pair));
}

py::object to_python(const Cell::Dated<std::optional<KeyValue>>& found) {
  return py::make_tuple(to_python(found.value), found.as_of.revision);
}

py::object to_python(const Cell::Dated<std::vector<KeyValue>>& found) {
  return to_python(found.value);
}

py::object to_python(const TxnOpResult& result) {
  if (result.kind == TxnOp::Kind::remove) return py::bool_(result.removed);
  return to_python(result.pair);
}

py::object to_python(const TxnResult& result) {
  return Fields()
      .add("succeeded", result.succeeded)
      .add("revision", result.revision)
      .add("results", result.results)
      .dict();
}

py::object to_python(const Drain& drain) {
  return Fields()
      .add("prefix", drain.prefix)
      .add("reason", drain.reason)
      .add("by", drain.by)
      .add("since", wall_seconds(drain.since_ms))
      .add("age", drain.age)
      .dict();
}

py::object to_python(const QuotaLimits& limits) {
  return Fields()
      .add("leases", limits.leases)
      .add("locks", limits.locks)
      .add("waiters", limits.waiters)
      .add("bytes", limits.bytes)
      .dict();
}

py::object to_python(const Quota& quota) {
  return Fields()
      .add("of_owner", quota.of_owner)
      .add("name", quota.name)
      .add("limits", quota.limits)
      .add("used", quota.used)
      .add("reason", quota.reason)
      .add("by", quota.by)
      .add("since", wall_seconds(quota.since_ms))
      .add("age", quota.age)
      .dict();
}

// -- the cell -------------------------------------------------------------------------------------

py::object to_python(const Identity& identity) {
  return Fields()
      .add("name", identity.name)
      .add("groups", identity.groups)
      .add("via", identity.via)
      .add("certificate", identity.certificate)
      .add("expires_at", wall_seconds(identity.expires_at_ms))
      .add("expired", identity.expired)
      .add("local_admin", identity.local_admin)
      .dict();
}

py::object to_python(const NodeStatus& node) {
  return Fields()
      .add("id", node.id)
      .add("name", node.name)
      .add("address", node.address)
      .add("role", node.role)
      .add("voter", node.voter)
      .add("pid", node.pid)
      .add("version", node.version)
      .add("level", node.level)
      .add("ballot", node.ballot)
      .add("chosen", node.chosen)
      .add("applied", node.applied)
      .add("recorded", node.recorded)
      .add("lag", node.lag)
      .add("waiting_for", node.waiting_for)
      .add("leases", node.leases)
      .add("locks", node.locks)
      .add("holds", node.holds)
      .add("waiters", node.waiters)
      .add("log_bytes", node.log_bytes)
      .add("state_bytes", node.state_bytes)
      .add("digest_slot", node.digest_slot)
      .add("digest", node.digest)
      .add("verifications", node.verifications)
      .add("damage", node.damage)
      .add("damaged", node.damaged)
      .add("mends_through", node.mends_through)
      .add("snapshot_from", node.snapshot_from)
      .add("snapshot_bytes", node.snapshot_bytes)
      .add("snapshot_total", node.snapshot_total)
      .add("clock_ppm", node.clock_ppm)
      .add("clock_error_ppm", node.clock_error_ppm)
      .add("clock_trouble", node.clock_trouble)
      .add("clock_stands_back", node.clock_stands_back)
      .add("wall_clock", wall_seconds(node.wall_clock_ms))
      .add("wall_clock_trouble", node.wall_clock_trouble)
      .add("disk_free", node.disk_free)
      .add("disk_size", node.disk_size)
      .add("disk_trouble", node.disk_trouble)
      .add("away", node.away)
      .add("timer_trouble", timer_trouble_of(node))
      .add("certificate", certificate_of(node))
      .dict();
}

py::object to_python(const Finding& finding) {
  return Fields()
      .add("code", finding.code)
      .add("severity", finding.severity)
      .add("node", finding.node)
      .add("message", finding.message)
      .add("advice", finding.advice)
      .dict();
}

py::object to_python(const CellStatus& status) {
  return Fields()
      .add("cell", status.cell)
      .add("revision", status.revision)
      .add("nodes", status.nodes)
      .add("config_version", status.config_version)
      .add("level", status.level)
      .add("others", status.others)
      .add("may_fail", status.may_fail)
      .add("findings", findings_of(status))
      .dict();
}

// -- times and modes ------------------------------------------------------------------------------

py::object to_python(Deadline deadline) {
  return to_python(deadline.boottime);
}

py::object to_python(milliseconds duration) {
  return to_python(nanoseconds(duration));
}

py::object to_python(nanoseconds duration) {
  return py::float_(static_cast<double>(duration.count()) / 1e9);
}

py::object to_python(Mode mode) {
  return to_python(std::string(mode_name(mode)));
}

}  // namespace holdfast::python
