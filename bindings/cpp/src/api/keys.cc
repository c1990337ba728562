// Cell: small keys and transactions.
#include <holdfast/holdfast.h>

#include <memory>
#include <utility>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/mirror.h"
#include "bindings/cpp/src/api/reading.h"
#include "lockcore/base/lease_text.h"
#include "rpc/results/from_wire.h"

namespace holdfast {

namespace {

locks::Compare to_core(Compare compare) {
  using Target = locks::Compare::Target;
  locks::Compare to;
  switch (compare.target) {
    case Compare::Target::value: to.target = Target::kValue; break;
    case Compare::Target::version: to.target = Target::kVersion; break;
    case Compare::Target::revision: to.target = Target::kRevision; break;
    case Compare::Target::create_revision: to.target = Target::kCreate; break;
    case Compare::Target::holds: to.target = Target::kHolds; break;
  }
  to.key = std::move(compare.key);
  to.relation = static_cast<locks::Relation>(compare.relation);
  to.number = compare.number;
  to.value = std::move(compare.bytes);
  return to;
}
static_assert(static_cast<int>(Relation::greater) == static_cast<int>(locks::Relation::kGreater));

std::vector<locks::TxnOp> to_core(std::vector<TxnOp> ops) {
  std::vector<locks::TxnOp> to;
  to.reserve(ops.size());
  for (TxnOp& op : ops) {
    locks::TxnOp& out = to.emplace_back();
    switch (op.kind) {
      case TxnOp::Kind::get: out.kind = locks::TxnOp::Kind::kGet; break;
      case TxnOp::Kind::put: out.kind = locks::TxnOp::Kind::kPut; break;
      case TxnOp::Kind::remove: out.kind = locks::TxnOp::Kind::kDelete; break;
    }
    out.key = std::move(op.key);
    out.value = std::move(op.value);
    if (!op.lease.empty()) out.lease = detail::lease_named(op.lease);
    out.sequential = op.sequential;
  }
  return to;
}

TxnResult to_result(locks::TxnDone done) {
  using Kind = locks::OpResult::Kind;
  TxnResult result{done.succeeded, done.revision.value, {}};
  for (locks::OpResult& each : done.results) {
    TxnOpResult& out = result.results.emplace_back();
    switch (each.kind) {
      case Kind::kNone: break;
      case Kind::kFound: out.pair = rpc::key_info(std::move(each.row)); break;
      case Kind::kStored:
        out.kind = TxnOp::Kind::put;
        out.pair = rpc::key_info(std::move(each.row));
        break;
      case Kind::kDeleted:
      case Kind::kNotDeleted:
        out.kind = TxnOp::Kind::remove;
        out.removed = each.kind == Kind::kDeleted;
    }
  }
  return result;
}

locks::Txn to_core(std::vector<Compare> compare, std::vector<TxnOp> then,
                   std::vector<TxnOp> orelse) {
  locks::Txn txn;
  for (Compare& each : compare) txn.compare.push_back(to_core(std::move(each)));
  txn.then = to_core(std::move(then));
  txn.orelse = to_core(std::move(orelse));
  return txn;
}

// One at a time, because the retry of a transaction could otherwise take effect after a later one.
void send_oldest_txn(const std::shared_ptr<detail::SessionState>& session) {
  auto send = [session](Core& core, Ref ref, Instant now, Effects& fx) {
    core.txn(ref, session->id, std::move(session->txns.front().first), now, fx);
  };
  session->cell->start(std::move(send), [session](client::Outcome&& outcome) {
    session->txns.front().second(std::move(outcome));
    session->txns.pop_front();
    // A stopping engine calls back at once, so sending the rest would recurse for each of them.
    for (; !session->txns.empty() && session->cell->engine->stopping(); session->txns.pop_front()) {
      session->txns.front().second(client::cell_closed());
    }
    if (!session->txns.empty()) send_oldest_txn(session);
  });
}

}  // namespace

// NOLINTNEXTLINE(performance-unnecessary-value-param): the public signature stays
void Cell::get_async(std::string_view key, ReadOptions options,
                     Callback<Dated<std::optional<KeyValue>>> done) {
  using Found = Dated<std::optional<KeyValue>>;
  state_->start(
      detail::reading(client::GetRequest{std::string(key), options.stale, options.anywhere}),
      detail::report_as<client::KeyFound>(std::move(done), [](client::KeyFound found) {
        return Found{std::move(found.pair), found.as_of};
      }));
}

std::optional<KeyValue> Cell::get(std::string_view key, ReadOptions options, AsOf* as_of) {
  using Found = Dated<std::optional<KeyValue>>;
  Found found = detail::wait_for_value<Found>(
      *state_, [&](Callback<Found> done) { get_async(key, options, std::move(done)); });
  if (as_of != nullptr) *as_of = found.as_of;
  return std::move(found.value);
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the public signature stays
void Cell::keys_async(std::string_view prefix, ReadOptions options,
                      Callback<Dated<std::vector<KeyValue>>> done) {
  using detail::Mirror;
  done = detail::or_ignore(std::move(done));
  auto mirror =
      std::make_shared<Mirror>(*state_->engine, std::string(prefix), options, Mirror::Use::kList);
  Finished on_listed = [mirror, kept_open = state_, done = std::move(done)](const Error* error) {
    if (error != nullptr) return done(std::nullopt, error);
    done(Dated<std::vector<KeyValue>>{mirror->take_keys(), mirror->as_of()}, nullptr);
  };
  if (state_->run([mirror](Finished taken) { mirror->update(std::move(taken)); }, on_listed))
    return;
  const Error closed = detail::to_error(client::cell_closed());
  on_listed(&closed);
}

std::vector<KeyValue> Cell::keys(std::string_view prefix, ReadOptions options, AsOf* as_of) {
  using Rows = Dated<std::vector<KeyValue>>;
  Rows rows = detail::wait_for_value<Rows>(
      *state_, [&](Callback<Rows> done) { keys_async(prefix, options, std::move(done)); });
  if (as_of != nullptr) *as_of = rows.as_of;
  return std::move(rows.value);
}

void Cell::txn_async(std::vector<Compare> compare, std::vector<TxnOp> then,
                     std::vector<TxnOp> orelse, Callback<TxnResult> done) {
  locks::Txn txn = to_core(std::move(compare), std::move(then), std::move(orelse));
  state_->start(
      [txn = std::move(txn)](Core& core, Ref ref, Instant now, Effects& fx) mutable {
        core.command(ref, std::move(txn), now, fx);
      },
      detail::report_as<locks::TxnDone>(std::move(done), to_result));
}

void Session::txn_async(std::vector<Compare> compare, std::vector<TxnOp> then,
                        std::vector<TxnOp> orelse, Callback<TxnResult> done) {
  locks::Txn txn = to_core(std::move(compare), std::move(then), std::move(orelse));
  client::Engine::Done report = detail::report_as<locks::TxnDone>(std::move(done), to_result);
  // After a retry, the core takes no limit as final, and this call has no timeout.
  if (const auto refusal = txn.check()) return report(client::to_failure(*refusal));
  auto enqueue = [session = state_, txn = std::move(txn)](client::Engine::Done taken) mutable {
    session->txns.emplace_back(std::move(txn), std::move(taken));
    if (session->txns.size() == 1) send_oldest_txn(session);
  };
  if (!state_->cell->run(std::move(enqueue), report)) report(client::cell_closed());
}

TxnResult Cell::txn(std::vector<Compare> compare, std::vector<TxnOp> then,
                    std::vector<TxnOp> orelse) {
  return detail::wait_for_value<TxnResult>(*state_, [&](Callback<TxnResult> done) {
    txn_async(std::move(compare), std::move(then), std::move(orelse), std::move(done));
  });
}

void Cell::put_async(std::string_view key, std::string value, PutOptions options,
                     Callback<KeyValue> done) {
  std::vector<Compare> guards;
  if (options.guard) guards.push_back(*options.guard);
  auto stored = [key = std::string(key)](TxnResult result) {
    if (result.succeeded && !result.results.empty() && result.results[0].pair) {
      return std::move(*result.results[0].pair);
    }
    throw Error(Code::conflict,
                "key \"" + key + "\" was not written: its guard condition doesn't hold",
                {{"key", key}});
  };
  txn_async(std::move(guards),
            {TxnOp::put(key, std::move(value), std::move(options.lease), options.sequential)}, {},
            detail::converting<TxnResult>(std::move(done), stored));
}

KeyValue Cell::put(std::string_view key, std::string value, PutOptions options) {
  return detail::wait_for_value<KeyValue>(*state_, [&](Callback<KeyValue> done) {
    put_async(key, std::move(value), std::move(options), std::move(done));
  });
}

void Cell::remove_async(std::string_view key, Callback<bool> done) {
  txn_async({}, {TxnOp::remove(key)}, {},
            detail::converting<TxnResult>(std::move(done), [](TxnResult result) {
              return !result.results.empty() && result.results[0].removed;
            }));
}

bool Cell::remove(std::string_view key) {
  return detail::wait_for_value<bool>(
      *state_, [&](Callback<bool> done) { remove_async(key, std::move(done)); });
}

Compare Grant::guard() const {
  return Compare::holds(lock(), token());
}

}  // namespace holdfast
