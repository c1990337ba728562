// What a user's thread does with the library beyond single locks: several at once, other modes,
// transactions. As simulated clients do it without the library (client_claims.cc).
#include <algorithm>

#include "tests/sim/library/library_locks.h"

namespace holdfast::sim {

using base::Duration;
using base::Mode;

void LibraryThread::claim() {
  if (user_->random.chance(0.4) || user_->options.locks < 2) return change_keys();
  acquire_several();
}

// -- several locks at once ------------------------------------------------------------------------

void LibraryThread::acquire_several() {
  LibraryUser& user = *user_;
  base::Random& random = user.random;
  const auto session = user.sessions[random.below(user.sessions.size())];
  Holds holds;
  client::AcquireCall call;
  const auto first = random.below(static_cast<uint64_t>(user.options.locks));
  const uint64_t count = std::min<uint64_t>(random.between(2, 3), user.options.locks);
  for (uint64_t i = 0; i < count; ++i) {
    auto hold = std::make_shared<Hold>();
    hold->session = session;
    hold->lock = "lock/" + std::to_string((first + i) % static_cast<uint64_t>(user.options.locks));
    hold->mode = chance_of(random, user.options.shared) ? Mode::kShared : Mode::kExclusive;
    hold->terms = draw_terms();
    call.locks.push_back({hold->lock, hold->mode});
    call.terms.push_back(hold->terms);
    holds.push_back(std::move(hold));
  }
  const HoldChecker::Acquire acquire = user.holds.begin(holds[0]->lock + " and others");
  for (const auto& hold : holds) hold->acquire = acquire;
  doing_ = "acquires " + holds[0]->lock + " and others (" + std::to_string(acquire) + ")";
  call.under.session = session->id;
  call.agent = agent_;
  call.reason = std::to_string(acquire);
  call.timeout = draw_timeout(true);
  const bool tries = call.timeout->ns == 0;
  const Duration within =
      (tries ? Duration::from_ms(user.options.request_timeout_ms) : *call.timeout) +
      client::kCancelGrace;
  ++user.operations;
  const client::Ref ref = user.process->expect(
      [this, self = shared_from_this(), holds](client::Outcome&& outcome) {
        on_several(holds, std::move(outcome));
      },
      within);
  const bool cancels = chance_of(random, user.options.cancel);
  user.process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    holds[0]->at_core = core.acquire(ref, call, now, fx);
  });
  if (cancels) cancel_later(holds[0]);
}

void LibraryThread::on_several(const Holds& holds, client::Outcome&& outcome) {
  LibraryUser& user = *user_;
  const auto* granted = std::get_if<client::Granted>(&outcome);
  if (granted == nullptr) {
    on_acquired(*holds[0], std::move(outcome));
    return sleep(user.think(), [this] { work(); });
  }
  const size_t count = granted->tokens.size();
  if (count != holds.size()) {
    return user.world.fail("acquire " + std::to_string(holds[0]->acquire) + " of " +
                           std::to_string(holds.size()) + " locks was told " +
                           std::to_string(count) + " tokens");
  }
  ++user.grants;
  user.holds.on_granted(holds[0]->acquire, granted->tokens);
  for (size_t i = 0; i < count; ++i) {
    holds[i]->over = true;
    holds[i]->token = granted->tokens[i];
    user.reads.on_told(holds[i]->token);
    take_grant(*holds[i], granted->holds.at(i));
    write(*holds[i]);
  }
  sleep(user.think(), [this, holds] { release_all(holds); });
}

void LibraryThread::release_all(Holds holds) {
  if (holds.empty()) return sleep(user_->think(), [this] { work(); });
  const auto last = holds.back();
  holds.pop_back();
  release(last, [this, holds = std::move(holds)] { release_all(holds); });
}

// An admin who has looked at the lock.
void LibraryThread::force() {
  LibraryUser& user = *user_;
  const std::string lock = "force/" + std::to_string(user.random.below(2));
  const base::Token seen = user.holds.newest_token(lock);
  if (!seen) return sleep(user.think(), [this] { work(); });
  const locks::ForceRelease body{lock, seen, "in the way", "an admin",
                                 lock == kForcedNow && seen.value % 2 == 0};
  doing_ = "takes away " + lock;
  ++user.operations;
  const client::Ref ref = user.process->expect(
      [this, self = shared_from_this(), seen](client::Outcome&& outcome) {
        if (std::holds_alternative<client::Done>(outcome)) user_->holds.on_force_told(seen);
        if (!user_->world.failed()) sleep(user_->think(), [this] { work(); });
      },
      Duration::from_ms(user.options.request_timeout_ms));
  user.process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.command(ref, body, now, fx);
  });
}

// -- another mode ---------------------------------------------------------------------------------

// A writer becomes a reader at once, and stops writing before it says so; a reader that wants to
// write waits for the others.
void LibraryThread::convert(std::shared_ptr<Hold> hold, Then then) {
  LibraryUser& user = *user_;
  if (!hold->session->alive(user.process->now())) return then();
  const Mode mode = hold->mode == Mode::kShared ? Mode::kExclusive : Mode::kShared;
  if (mode == Mode::kShared) {
    user.beliefs.end_belief(user.client, hold->lock, hold->token);
    hold->mode = mode;
    begin_belief(*hold);
  }
  doing_ = "converts " + hold->lock + " (" + std::to_string(hold->acquire) + ")";
  ++user.operations;
  const client::Ref ref = user.process->expect(
      [this, self = shared_from_this(), hold, mode, then](client::Outcome&& outcome) {
        on_converted(*hold, mode, outcome);
        if (!user_->world.failed()) sleep({}, then);
      });
  user.process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.convert(ref, {hold->grant, agent_, mode, draw_timeout(true)}, now, fx);
  });
}

void LibraryThread::on_converted(Hold& hold, Mode mode, const client::Outcome& outcome) {
  LibraryUser& user = *user_;
  if (const auto* granted = std::get_if<client::Granted>(&outcome)) {
    user.beliefs.end_belief(user.client, hold.lock, hold.token);
    hold.mode = mode;
    hold.token = hold.grant->token();
    if (hold.token != granted->tokens[0] || hold.grant->mode() != mode) {
      user.world.fail("a grant of " + user.process->name() + " doesn't show its conversion");
    }
    user.reads.on_told(hold.token);
    user.holds.on_converted(hold.token);
    begin_belief(hold);
    return write(hold);
  }
  // Else it is as it was, also if nobody could be asked in time.
  const auto* failure = std::get_if<client::Failure>(&outcome);
  if (failure == nullptr || failure->code == Code::deadlock) return;
  if (failure->code == Code::unavailable || failure->code == Code::resource_exhausted) return;
  const bool may_be_lost = may_be_forced(hold.lock) || !hold.session->alive(user.process->now()) ||
                           user.shutting_down || is_overdue(hold) ||
                           !user.beliefs.trusts(user.client);
  if (may_be_lost) return;
  user.world.fail("the hold of acquire " + std::to_string(hold.acquire) + " of " +
                  user.process->name() + " can't be converted: " + failure->message);
}

// -- transactions ---------------------------------------------------------------------------------

// Both branches differ in all that they do, so that one can't be taken for the other.
void LibraryThread::change_keys() {
  LibraryUser& user = *user_;
  base::Random& random = user.random;
  using Kind = locks::TxnOp::Kind;
  locks::Txn txn;
  const uint64_t number = random.below(3);
  const std::string key = "key/" + std::to_string(number);
  const std::string other = "key/" + std::to_string((number + 1) % 3);
  txn.compare.push_back(
      {key, locks::Compare::Target::kVersion, locks::Relation::kGreater, random.below(5), {}});
  txn.then = {{Kind::kPut, key, user.holds.begin_transaction() + "then", {}, false},
              {Kind::kGet, other, {}, {}, false}};
  if (user.options.leased_keys != 0 && chance_of(random, user.options.leased_keys)) {
    txn.then[0].lease = user.sessions[random.below(user.sessions.size())]->lease;
  }
  txn.orelse = {{Kind::kPut, "seq/", "or else", {}, true},
                {Kind::kPut, key, "or else " + std::to_string(user.client), {}, false}};
  doing_ = "changes keys";
  ++user.operations;
  const client::Ref ref = user.process->expect(
      [this, self = shared_from_this(), txn](client::Outcome&& outcome) {
        check_results(txn, outcome);
        if (!user_->world.failed()) sleep(user_->think(), [this] { work(); });
      },
      Duration::from_ms(user.options.request_timeout_ms));
  user.process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.command(ref, txn, now, fx);
  });
}

// The cell leaves out what the client sent; the library puts it back.
void LibraryThread::check_results(const locks::Txn& txn, const client::Outcome& outcome) {
  const auto* done = std::get_if<locks::TxnDone>(&outcome);
  if (done == nullptr) return;  // nobody knows
  user_->reads.on_told(done->revision);
  const std::vector<locks::TxnOp>& ops = done->succeeded ? txn.then : txn.orelse;
  bool fits = done->results.size() == ops.size();
  for (size_t i = 0; fits && i < ops.size(); ++i) {
    if (ops[i].kind != locks::TxnOp::Kind::kPut) continue;
    const base::KeyRow& row = done->results[i].row;
    fits = row.value == ops[i].value && row.key.starts_with(ops[i].key);
  }
  if (fits) return;
  user_->world.fail(user_->process->name() + " was told results of a transaction that are not " +
                    (done->succeeded ? "those of what was to be done then"
                                     : "those of what was to be done else"));
}

}  // namespace holdfast::sim
