#include "tests/sim/checkers/hold_checker.h"

#include <charconv>

namespace holdfast::sim {

HoldChecker::Acquire HoldChecker::begin(const std::string& lock) {
  fates_[++last_].lock = lock;
  return last_;
}

void HoldChecker::fail(Acquire acquire, const std::string& what) {
  world_.fail("acquire " + std::to_string(acquire) + " of " + fates_[acquire].lock + " " + what);
}

void HoldChecker::on_granted(Acquire acquire, const std::vector<base::Token>& tokens) {
  const Fate& fate = fates_[acquire];
  std::string told = "token";
  for (const base::Token token : tokens) {
    told_.insert(token);
    told += " " + std::to_string(token.value);
  }
  if (fate.granted != told) {
    fail(acquire, "was told " + told + "; by the chosen commands it has " +
                      (fate.granted.empty() ? "none" : fate.granted));
  }
}

void HoldChecker::on_refused(Acquire acquire) {
  Fate& fate = fates_[acquire];
  fate.refused = true;
  if (fate.lease && model_.model().has_claim(fate.lease, fate.holder)) {
    fail(acquire, "was told no, and yet it holds or waits");
  }
}

void HoldChecker::on_deadlock(Acquire acquire) {
  if (fates_[acquire].holds_known) return;
  fail(acquire, "was told that it would wait for itself, and holds nothing that it knows of");
}

void HoldChecker::on_released(Acquire acquire, const std::string& lock, base::Token token) {
  // A close may overtake the release. The holds of its lease then end in slices, soon after.
  const base::LeaseId lease = fates_[acquire].lease;
  const bool is_closed = lease && !model_.model().has_lease(lease);
  if (!is_closed && model_.model().is_held(lock, token)) {
    fail(acquire, "was told that it is released, and yet it is held");
  }
  if (forced_.contains(token)) {
    fail(acquire, "was told that it is released, and an admin had taken it away");
  }
}

void HoldChecker::on_command(const locks::Command& command) {
  if (const auto* expire = std::get_if<locks::ExpireLeases>(&command.body)) {
    for (const base::LeaseId lease : expire->leases) {
      if (!model_.model().has_lease(lease)) beliefs_.on_lease_ended(lease);
    }
  }
  const auto* adopt = std::get_if<locks::AdoptLease>(&command.body);
  if (adopt != nullptr) adopted_.insert(adopt->lease);
  const auto* close = std::get_if<locks::CloseLease>(&command.body);
  // Whoever adopts it may close it once its former owner has given it up.
  if (close != nullptr && adopted_.contains(close->lease) &&
      !model_.model().has_lease(close->lease)) {
    beliefs_.on_adopted_closed(close->lease);
  }
  if (close != nullptr && lost_.contains(close->lease) && !adopted_.contains(close->lease)) {
    world_.fail("lease " + std::to_string(close->lease.value) +
                " is closed, and its session was lost");
  }
  // Its lease is closed: what had been taken away before doesn't matter any more.
  const auto* release = std::get_if<locks::Release>(&command.body);
  if (release != nullptr && !model_.model().has_lease(release->lease)) {
    forced_.erase(release->token);
  }
  if (const auto* force = std::get_if<locks::ForceRelease>(&command.body)) {
    forcing_[{command.op.client, command.op.number}] = force->token;
  }
  const auto* txn = std::get_if<locks::Txn>(&command.body);
  if (txn != nullptr && !txn->then.empty() && txn->then.front().value.starts_with("once/")) {
    transactions_[{command.op.client, command.op.number}] = txn->then.front().value;
  }
  const auto* open = std::get_if<locks::OpenLease>(&command.body);
  if (open != nullptr && open->owner.reason.starts_with("once/")) {
    transactions_[{command.op.client, command.op.number}] = open->owner.reason;
  }
  const auto* registration = std::get_if<locks::RegisterClient>(&command.body);
  if (registration != nullptr && registration->ticket &&
      !tickets_.insert(registration->ticket).second) {
    world_.fail("a ticket is registered a second time, so late copies could act");
  }
  const auto* body = std::get_if<locks::Acquire>(&command.body);
  if (body == nullptr || body->reason.empty()) return;  // of a client without the library
  if (!body->lease) return;                             // its open wasn't there
  Acquire acquire = 0;
  std::from_chars(body->reason.data(), body->reason.data() + body->reason.size(), acquire);
  Fate& fate = fates_[acquire];
  fate.lease = body->lease;
  fate.holder = body->holder;
  for (const base::Token token : model_.model().tokens_of(body->lease, body->agent)) {
    fate.holds_known |= told_.contains(token);
  }
  by_number_[{command.op.client, command.op.number}] = acquire;
  if (fate.refused && model_.model().has_claim(fate.lease, fate.holder)) {
    fail(acquire, "was told no, and then it came to hold or wait");
  }
}

void HoldChecker::on_outcome(const base::AnswerKey& key, const std::string& outcome) {
  const auto txn = transactions_.find(key);
  if (txn != transactions_.end() && !outcome.starts_with("error ")) {
    const base::AnswerKey& first = carried_out_.emplace(txn->second, key).first->second;
    if (first != key) {
      world_.fail("the command that writes \"" + txn->second +
                  "\" is carried out a second time: " + outcome);
    }
  }
  const auto force = forcing_.find(key);
  if (force != forcing_.end() && !outcome.starts_with("error ")) forced_.insert(force->second);
  const auto acquire = by_number_.find(key);
  if (acquire == by_number_.end() || !outcome.starts_with("token ")) return;
  Fate& fate = fates_[acquire->second];
  if (!fate.granted.empty() && fate.granted != outcome) {
    fail(acquire->second, "is granted a second time: " + fate.granted + ", " + outcome);
  }
  fate.granted = outcome;
}

}  // namespace holdfast::sim
