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

KeyObserver observe_keys(Cell& cell, const Text& prefix) {
  return cell.observe_keys(prefix);
}

PendingPtr put(Cell& cell, const std::vector<Compare>& guards, TxnOp operation) {
  PutOptions options{operation.lease, operation.sequential, std::nullopt};
  if (!guards.empty()) options.guard = guards.front();
  const Finisher done;
  cell.put_async(operation.key, std::move(operation.value), std::move(options), done);
  return done.pending;
}

// Does nothing if `changes` has been passed before, so an interrupted caller can repeat the call.
void read_changes(KeyObserver& observer, const PendingPtr& changes) {
  if (changes->begin()) observer.next_async(Finisher{changes});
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

}  // namespace

void define_cleanup(py::module_& module) {
  add_class<Cleanup>(module, "Cleanup",
                     {{"send_change", entry<send_change>}, {"start", entry<&Cleanup::start>}},
                     {{"outcome", entry<outcome_of>}});
  add_functions(module, {{"new_cleanup", entry<new_cleanup>}});
}

void define_key_observer(py::module_& module) {
  add_class<KeyObserver>(module, "KeyObserver",
                         {{"read", entry<read_changes>}, {"close", entry<&KeyObserver::close>}});
}

void define_keys(py::handle cell) {
  const Methods methods{
      {"get", entry<get>},
      {"keys", entry<keys>},
      {"observe_keys", entry<observe_keys>},
      {"put", entry<put>},
      {"txn", entry<started<&Cell::txn_async, Cell, std::vector<Compare>, std::vector<TxnOp>,
                            std::vector<TxnOp>>>},
      {"drain", entry<started<&Cell::drain_async, Cell, Text, Text>>},
      {"undrain", entry<started<&Cell::undrain_async, Cell, Text>>},
      {"drains", entry<started<&Cell::drains_async, Cell>>},
      {"set_quota", entry<started<&Cell::set_quota_async, Cell, bool, Text, QuotaLimits, Text>>},
      {"end_quota", entry<started<&Cell::end_quota_async, Cell, bool, Text>>},
      {"quotas", entry<started<&Cell::quotas_async, Cell>>},
  };
  add_methods(cell, methods);
}

}  // namespace holdfast::python
