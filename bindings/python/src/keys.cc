#include "bindings/python/src/keys.h"

#include <pybind11/stl.h>

#include <array>
#include <string>
#include <tuple>
#include <vector>

#include "bindings/python/src/cleanup.h"
#include "bindings/python/src/pending.h"
#include "bindings/python/src/text.h"
#include "bindings/python/src/values.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

// Rows of the package, which has looked at their words.
using CompareRow = std::tuple<std::string, Text, std::string, uint64_t, py::bytes>;
using OperationRow = std::tuple<std::string, Text, py::bytes, Text, bool>;

Relation relation_of(const std::string& name) {
  if (name == "==") return Relation::equal;
  if (name == "!=") return Relation::not_equal;
  return name == "<" ? Relation::less : Relation::greater;
}

Compare compare_of(const CompareRow& row) {
  const auto& [target, key, relation_name, number, bytes] = row;
  const Relation relation = relation_of(relation_name);
  if (target == "value") return Compare::value(key, relation, bytes);
  if (target == "version") return Compare::version(key, relation, number);
  if (target == "revision") return Compare::revision(key, relation, number);
  if (target == "create") return Compare::create_revision(key, relation, number);
  Compare holds = Compare::holds(key, number);
  holds.relation = relation;
  return holds;
}

TxnOp operation_of(const OperationRow& row) {
  const auto& [kind, key, value, lease, sequential] = row;
  if (kind == "get") return TxnOp::get(key);
  if (kind == "delete") return TxnOp::remove(key);
  return TxnOp::put(key, value, lease, sequential);
}

std::vector<Compare> compares_of(const std::vector<CompareRow>& rows) {
  std::vector<Compare> compares;
  for (const CompareRow& row : rows) compares.push_back(compare_of(row));
  return compares;
}

std::vector<TxnOp> operations_of(const std::vector<OperationRow>& rows) {
  std::vector<TxnOp> operations;
  for (const OperationRow& row : rows) operations.push_back(operation_of(row));
  return operations;
}

PendingPtr get(Cell& cell, const Text& key, bool stale, bool anywhere) {
  using Found = Cell::Dated<std::optional<KeyValue>>;
  return pending_value<Found>(
      [&](auto done) {
        cell.get_async(key, {stale, anywhere}, std::move(done));
      },
      [](const Found& found) {
        return py::make_tuple(to_python(found.value), found.as_of.revision);
      });
}

PendingPtr keys(Cell& cell, const Text& prefix, bool stale, bool anywhere) {
  using Rows = Cell::Dated<std::vector<KeyValue>>;
  return pending_value<Rows>(
      [&](auto done) {
        cell.keys_async(prefix, {stale, anywhere}, std::move(done));
      },
      [](const Rows& rows) { return to_python(rows.value); });
}

PendingPtr put(Cell& cell, const std::vector<CompareRow>& guards, const OperationRow& row) {
  TxnOp operation = operation_of(row);
  PutOptions options{operation.lease, operation.sequential, std::nullopt};
  if (!guards.empty()) options.guard = compare_of(guards.front());
  const auto start = [&](auto done) {
    cell.put_async(operation.key, std::move(operation.value), std::move(options), std::move(done));
  };
  return pending_value<KeyValue>(start, kToPython);
}

PendingPtr txn(Cell& cell, const std::vector<CompareRow>& compare,
               const std::vector<OperationRow>& then, const std::vector<OperationRow>& orelse) {
  const auto start = [&](auto done) {
    cell.txn_async(compares_of(compare), operations_of(then), operations_of(orelse),
                   std::move(done));
  };
  return pending_value<TxnResult>(start, kToPython);
}

std::shared_ptr<Cleanup> make_cleanup(Cell& cell, Session& session,
                                      const std::vector<CompareRow>& compare,
                                      const std::vector<OperationRow>& then,
                                      const std::vector<OperationRow>& orelse) {
  return make_bound<Cleanup>(cell, session,
                             Txn{compares_of(compare), operations_of(then), operations_of(orelse)});
}

PendingPtr send_change(Cleanup& cleanup, const std::vector<CompareRow>& compare,
                       const std::vector<OperationRow>& then) {
  const auto start = [&](auto done) {
    cleanup.send_change({compares_of(compare), operations_of(then), {}}, std::move(done));
  };
  return pending_value<TxnResult>(start, kToPython);
}

PendingPtr drain(Cell& cell, const Text& prefix, Text reason) {
  return pending_end(
      [&](auto done) { cell.drain_async(prefix, std::move(reason), std::move(done)); });
}

PendingPtr undrain(Cell& cell, const Text& prefix) {
  return pending_bool([&](auto done) { cell.undrain_async(prefix, std::move(done)); });
}

PendingPtr drains(Cell& cell) {
  return pending_value<std::vector<Drain>>([&](auto done) { cell.drains_async(std::move(done)); },
                                           kToPython);
}

PendingPtr quotas(Cell& cell) {
  return pending_value<std::vector<Quota>>([&](auto done) { cell.quotas_async(std::move(done)); },
                                           kToPython);
}

PendingPtr set_quota(Cell& cell, bool of_owner, const Text& name,
                     const std::array<uint64_t, 4>& numbers, Text reason) {
  const QuotaLimits limits{numbers[0], numbers[1], numbers[2], numbers[3]};
  return pending_end([&](auto done) {
    cell.set_quota_async(of_owner, name, limits, std::move(reason), std::move(done));
  });
}

PendingPtr end_quota(Cell& cell, bool of_owner, const Text& name) {
  return pending_bool([&](auto done) { cell.end_quota_async(of_owner, name, std::move(done)); });
}

}  // namespace

void define_cleanup(py::module_& module) {
  py::class_<Cleanup, std::shared_ptr<Cleanup>>(module, "Cleanup")
      .def(py::init(&make_cleanup))
      .def_readonly("outcome", &Cleanup::outcome)
      .def("send_change", &send_change)
      .def("start", &Cleanup::start);
}

void define_keys(py::class_<Cell>& cell) {
  cell.def("get", &get)
      .def("keys", &keys)
      .def("put", &put)
      .def("txn", &txn)
      .def("drain", &drain)
      .def("undrain", &undrain)
      .def("drains", &drains)
      .def("set_quota", &set_quota)
      .def("end_quota", &end_quota)
      .def("quotas", &quotas);
}

}  // namespace holdfast::python
