#include "bindings/python/src/arguments.h"

#include <string>

namespace py = pybind11;

namespace holdfast::python {

namespace {

template <class... Column>
void read_row(py::handle row, Column&... columns) {
  if (!PyTuple_Check(row.ptr()) || PyTuple_GET_SIZE(row.ptr()) != sizeof...(Column)) {
    refuse_type(row);
  }
  Py_ssize_t next = 0;
  (read_argument(PyTuple_GetItem(row.ptr(), next++), columns), ...);
}

Compare::Target target_named(const std::string& name) {
  if (name == "value") return Compare::Target::value;
  if (name == "version") return Compare::Target::version;
  if (name == "revision") return Compare::Target::revision;
  return name == "create" ? Compare::Target::create_revision : Compare::Target::holds;
}

Relation relation_named(const std::string& name) {
  if (name == "==") return Relation::equal;
  if (name == "!=") return Relation::not_equal;
  return name == "<" ? Relation::less : Relation::greater;
}

TxnOp::Kind kind_named(const std::string& name) {
  if (name == "get") return TxnOp::Kind::get;
  return name == "delete" ? TxnOp::Kind::remove : TxnOp::Kind::put;
}

}  // namespace

void refuse_type(py::handle source) {
  throw py::type_error(std::string("an argument of type ") + Py_TYPE(source.ptr())->tp_name +
                       " has the wrong type or is out of range");
}

void read_argument(py::handle source, Agent& agent) {
  read_argument(source, agent.id);
}

void read_argument(py::handle source, Compare& compare) {
  std::string target;
  Text key;
  std::string relation;
  read_row(source, target, key, relation, compare.number, compare.bytes);
  compare.target = target_named(target);
  compare.key = std::move(key);
  compare.relation = relation_named(relation);
}

void read_argument(py::handle source, LockWish& wish) {
  LockOptions& options = wish.options;
  Text name;
  Text reason;
  std::optional<std::string> value;  // of an election
  read_row(source, name, options.mode, reason, options.capacity, options.permits, value,
           options.max_hold);
  wish.name = std::move(name);
  options.reason = std::move(reason);
  options.election = value.has_value();
  if (value) options.value = std::move(*value);
}

void read_argument(py::handle source, Mode& mode) {
  std::string name;
  read_argument(source, name);
  const std::optional<Mode> named = mode_named(name);
  if (!named) refuse_type(source);
  mode = *named;
}

void read_argument(py::handle source, QuotaLimits& limits) {
  read_row(source, limits.leases, limits.locks, limits.waiters, limits.bytes);
}

void read_argument(py::handle source, TxnOp& operation) {
  std::string kind;
  Text key;
  Text lease;
  read_row(source, kind, key, operation.value, lease, operation.sequential);
  operation.kind = kind_named(kind);
  operation.key = std::move(key);
  operation.lease = std::move(lease);
}

void read_argument(py::handle source, milliseconds& duration) {
  int64_t count = 0;
  read_argument(source, count);
  duration = milliseconds(count);
}

void read_argument(py::handle source, nanoseconds& duration) {
  int64_t count = 0;
  read_argument(source, count);
  duration = nanoseconds(count);
}

}  // namespace holdfast::python
