#include "bindings/python/src/keys.h"

#include <utility>
#include <vector>

#include "bindings/python/src/cleanup.h"
#include "bindings/python/src/methods.h"
#include "bindings/python/src/pending.h"
#include "bindings/python/src/text.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

PendingPtr get(Cell& cell, const Text& key, bool stale, bool anywhere) {
  const Finisher done;
  cell.get_async(key, {stale, anywhere}, done);
  return done.pending;
}

PendingPtr keys(Cell& cell, const Text& prefix, bool stale, bool anywhere) {
  const Finisher done;
  cell.keys_async(prefix, {stale, anywhere}, done);
  return done.pending;
}

PendingPtr put(Cell& cell, const std::vector<Compare>& guards, TxnOp operation) {
  PutOptions options{operation.lease, operation.sequential, std::nullopt};
  if (!guards.empty()) options.guard = guards.front();
  const Finisher done;
  cell.put_async(operation.key, std::move(operation.value), std::move(options), done);
  return done.pending;
}

PendingPtr txn(Cell& cell, std::vector<Compare> compare, std::vector<TxnOp> then,
               std::vector<TxnOp> orelse) {
  const Finisher done;
  cell.txn_async(std::move(compare), std::move(then), std::move(orelse), done);
  return done.pending;
}

std::shared_ptr<Cleanup> new_cleanup(Cell& cell, Session& session, std::vector<Compare> compare,
                                     std::vector<TxnOp> then, std::vector<TxnOp> orelse) {
  return make_bound<Cleanup>(cell, session,
                             Txn{std::move(compare), std::move(then), std::move(orelse)});
}

const PendingPtr& outcome_of(Cleanup& cleanup) {
  return cleanup.outcome;
}

PendingPtr send_change(Cleanup& cleanup, std::vector<Compare> compare, std::vector<TxnOp> then) {
  const Finisher done;
  cleanup.send_change({std::move(compare), std::move(then), {}}, done);
  return done.pending;
}

PendingPtr drain(Cell& cell, const Text& prefix, const Text& reason) {
  const Finisher done;
  cell.drain_async(prefix, reason, done);
  return done.pending;
}

PendingPtr undrain(Cell& cell, const Text& prefix) {
  const Finisher done;
  cell.undrain_async(prefix, done);
  return done.pending;
}

PendingPtr drains(Cell& cell) {
  const Finisher done;
  cell.drains_async(done);
  return done.pending;
}

PendingPtr quotas(Cell& cell) {
  const Finisher done;
  cell.quotas_async(done);
  return done.pending;
}

PendingPtr set_quota(Cell& cell, bool of_owner, const Text& name, const QuotaLimits& limits,
                     const Text& reason) {
  const Finisher done;
  cell.set_quota_async(of_owner, name, limits, reason, done);
  return done.pending;
}

PendingPtr end_quota(Cell& cell, bool of_owner, const Text& name) {
  const Finisher done;
  cell.end_quota_async(of_owner, name, done);
  return done.pending;
}

}  // namespace

void define_cleanup(py::module_& module) {
  add_class<Cleanup>(module, "Cleanup",
                     {{"send_change", entry<send_change>}, {"start", entry<&Cleanup::start>}},
                     {{"outcome", entry<outcome_of>}});
  add_functions(module, {{"new_cleanup", entry<new_cleanup>}});
}

void define_keys(py::handle cell) {
  const Methods methods{
      {"get", entry<get>},       {"keys", entry<keys>},           {"put", entry<put>},
      {"txn", entry<txn>},       {"drain", entry<drain>},         {"undrain", entry<undrain>},
      {"drains", entry<drains>}, {"set_quota", entry<set_quota>}, {"end_quota", entry<end_quota>},
      {"quotas", entry<quotas>},
  };
  add_methods(cell, methods);
}

}  // namespace holdfast::python
