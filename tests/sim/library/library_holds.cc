// What a user's thread does with a grant beyond releasing it: limits it by a max_hold, works until
// the library says that it is lost, or hands it to another agent. And what the grant may say then.
#include "tests/sim/library/library_locks.h"

namespace holdfast::sim {

using base::Duration;

namespace {

constexpr uint64_t kReceiver = 1000;  // added to a thread's agent: the one that it hands grants to

}  // namespace

client::HoldTerms LibraryThread::draw_terms() {
  const Options& options = user_->options;
  base::Random& random = user_->random;
  if (options.max_hold == 0 || !chance_of(random, options.max_hold)) return {};
  const int64_t most_ms = random.chance(0.8) ? 2 * options.think_ms : options.ttl_ms;
  return {1 + random.below(static_cast<uint64_t>(most_ms)), random.chance(0.3)};
}

void LibraryThread::take_grant(Hold& hold, std::shared_ptr<client::Hold> grant) {
  hold.grant = std::move(grant);
  hold.granted_at = user_->process->now();
  if (hold.session->suspended) {
    return user_->world.fail(user_->process->name() + " gets a grant in a suspended session");
  }
  if (may_be_forced(hold.lock)) hold.session->forcible.push_back(hold.grant);
  begin_belief(hold);
}

bool LibraryThread::is_held(const Hold& hold) const {
  return hold.grant->left(user_->process->now()).ns > 0;
}

bool LibraryThread::is_overdue(const Hold& hold) const {
  const Duration most = Duration::from_ms(static_cast<int64_t>(hold.terms.max_hold_ms));
  return most.ns != 0 && hold.granted_at + most <= user_->process->now();
}

// Just before the release.
void LibraryThread::check_hold(const Hold& hold) const {
  const LibraryUser& user = *user_;
  const auto fail = [&](const char* what) {
    user.world.fail("the hold of acquire " + std::to_string(hold.acquire) + " of " +
                    user.process->name() + " " + what);
  };
  if (is_overdue(hold) && is_held(hold)) return fail("is believed in after its max_hold");
  const base::Instant now = user.process->now();
  if (is_held(hold) && hold.grant->left(now) > hold.session->deadline - now) {
    return fail("is counted on beyond its session's deadline");
  }
  const bool may_be_gone = !hold.session->alive(now) || !user.beliefs.trusts(user.client) ||
                           user.leases.may_be_adopted(hold.session->lease);
  if (may_be_gone) return;
  const bool is_at_cell = user.holds.is_held(hold.lock, hold.token);
  if (is_overdue(hold)) {
    const bool stays = hold.terms.release_by_hand && !may_be_forced(hold.lock);
    if (stays && !is_at_cell) fail("was given back, and its program wanted to do that by hand");
  } else if (!is_held(hold)) {
    if (is_at_cell) return fail("is called lost, and the cell has it");
    if (!hold.session->lost_holds.contains(hold.grant->facts.id))
      fail("is lost, and nobody was told");
  }
}

// Half of the programs go on until the library acts: it must notice a loss by force, and must give
// a hold back at its max_hold. Otherwise this thread never rests. They also wait out a suspension.
void LibraryThread::wait_for_loss(std::shared_ptr<Hold> hold, Then then) {
  const bool is_at_cell = user_->holds.is_held(hold->lock, hold->token);
  const bool is_unnoticed = may_be_forced(hold->lock) && !is_at_cell && is_held(*hold);
  const bool is_kept = is_overdue(*hold) && !hold->terms.release_by_hand && is_at_cell;
  const bool is_suspended =
      hold->session->ride_out.ns > 0 && !hold->session->alive(user_->process->now());
  if (hold->acquire % 2 == 0 || hold->session->over || !(is_unnoticed || is_kept || is_suspended))
    return then();
  doing_ = "waits for the loss of " + hold->lock;
  sleep(Duration::from_ms(50),
        [this, hold = std::move(hold), then = std::move(then)] { wait_for_loss(hold, then); });
}

// The giver holds nothing afterwards, so its wait for the same lock is no deadlock.
void LibraryThread::hand_over(std::shared_ptr<Hold> hold, Then then) {
  user_->process->with_core([&](client::Core& core, base::Instant, client::Effects&) {
    core.hand_over(*hold->grant, {agent_.value + kReceiver});
  });
  auto again = std::make_shared<std::shared_ptr<Hold>>();
  const auto go_on = [this, again, then = std::move(then)] {
    const auto second = std::exchange(*again, nullptr);
    second->token ? release(second, then) : then();
  };
  *again = acquire(true, go_on, hold);
}

}  // namespace holdfast::sim
