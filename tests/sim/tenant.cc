#include "tests/sim/tenant.h"

#include <algorithm>
#include <array>

#include "tests/sim/checkers/ending_checker.h"
#include "tests/sim/command_text.h"

namespace holdfast::sim {
namespace {

using base::ErrorCode;
using base::Right;

constexpr size_t kUnderWay = 3;
constexpr uint64_t kTold =
    20;  // of so many operations before it, a command says which were answered
constexpr size_t kRemembered = 8;
constexpr uint64_t kEarlyAttempts = 6;  // then it is sent as any other, so that it gets an answer
constexpr uint32_t kOwnCapacity = 3;    // what the clients say of the semaphore

const std::string kStolen = "cert:" + std::string(64, 'a');
const std::array<base::Principal, 6> kPrincipals = {{
    {.name = "unix:root", .local_admin = true},
    {.name = "alice", .groups = {"@staff"}, .certificate = "cert:" + std::string(64, 'b')},
    {.name = "bob", .groups = {"@staff", "@ops"}},
    {.name = "alice", .certificate = kStolen},
    {.name = "carol"},
    {.name = "unix:dave", .groups = {"@ops"}},
}};
const std::array<std::string, 8> kWho = {"alice",  "alice", "bob", "carol",
                                         "@staff", "@ops",  "*",   kStolen};
const std::array<std::string, 7> kPrefixes = {"", "", "t/", "t/a", "t/a/", "t/b/", "t/pool"};
const std::array<std::string, 4> kNames = {"t/a", "t/a/x", "t/ab", "t/b/y"};
const std::string kSecret(base::kSecretBytes, 't');

template <class Items>
const auto& draw(base::Random& random, const Items& items) {
  return items[random.below(items.size())];
}

template <class Item>
void remember(std::vector<Item>& recent, Item item) {
  if (recent.size() == kRemembered) recent.erase(recent.begin());
  recent.push_back(std::move(item));
}

// The node can't say, or has too much to do: another one may.
bool is_no_answer(const CallResult& result) {
  if (result.unreachable || !result.answer) return true;
  const auto* error = std::get_if<base::Error>(&*result.answer);
  if (error == nullptr) return false;
  return error->code == ErrorCode::kNotLeader || error->code == ErrorCode::kUnavailable ||
         (error->code == ErrorCode::kResourceExhausted && !is_over_quota(*error));
}

}  // namespace

Tenant::Tenant(World& world, Cluster& cluster, ReadChecker& reads, Tenancy& tenancy,
               const Options& options, uint32_t index)
    : world_(world),
      cluster_(cluster),
      reads_(reads),
      tenancy_(tenancy),
      options_(options),
      index_(index),
      host_(index % std::max(options.client_count(), 1u)),
      random_(world.stream("tenant", index)),
      earliness_(world.stream("early acquires", index)),
      has_intruder_(world.stream("has intruder").chance(0.25)),
      intrusions_(world.stream("intrusions")),
      bystander_{kPrincipals[0]},
      intruder_{
          {.name = "mallory", .certificate = "cert:" + std::string(64, 'c'), .expired = true}} {}

void Tenant::start() {
  act();
  if (has_intruder_ && index_ == 0) intrude();
}

// What it holds under a minimum hold stays, and time alone must end it.
void Tenant::drain() {
  draining_ = true;
  if (client_ && lease_) issue(locks::CloseLease{lease_, {}});
}

std::string Tenant::describe() const {
  return "tenant " + std::to_string(index_) +
         " waits for: " + text_of(operations_.begin()->second.command);
}

// -- what it does ---------------------------------------------------------------------------------

void Tenant::act() {
  if (draining_ || world_.failed()) return;
  const int64_t think_ms = std::max<int64_t>(options_.think_ms, 10);
  world_.after(draw_between(random_, 1, 4 * think_ms) * kMs, [this] { act(); });
  if (lease_ && random_.chance(0.2)) renew();
  if (random_.chance(0.05)) replay_another();
  if (operations_.size() >= (client_ ? kUnderWay : 1)) return;
  if (!client_) return issue(locks::RegisterClient{});
  if (random_.chance(index_ == 0 ? 0.4 : 0.05)) return administer();
  !lease_ || random_.chance(0.2) ? use_lease() : use_locks();
}

void Tenant::use_lease() {
  const auto ttl_ms = [this] { return random_.between(base::kMinLeaseTtlMs, 6'000); };
  const std::string secret = random_.chance(0.7) ? kSecret : std::string(kSecret.size(), 'x');
  const uint64_t choice = lease_ ? random_.below(8) : 0;
  if (choice == 0) {
    locks::OpenLease open{.ttl_ms = ttl_ms(), .secret = kSecret, .owner = {.user = "tenant"}};
    if (random_.chance(0.3)) open.lock_delay_ms = random_.between(1, 500);
    if (random_.chance(0.3)) open.min_hold_ms = random_.between(1, 3'000);
    if (random_.chance(0.2)) open.caller = some_lease();
    return issue(open);
  }
  if (choice == 1) return issue(locks::CloseLease{some_lease(), {}});
  if (choice == 2) return issue(locks::AdoptLease{some_lease(), secret, {.user = "heir"}});
  if (choice == 3) return issue(locks::ClaimLease{some_lease(), secret});
  issue(locks::SetLeaseTtl{some_lease(), ttl_ms()});
  if (choice == 4) issue(locks::SetLeaseTtl{lease_, ttl_ms()});
}

void Tenant::use_locks() {
  if (random_.chance(0.15)) return issue(draw_txn());
  if (holds_.empty() || random_.chance(0.3)) return issue(draw_acquire());
  const Tenancy::Hold hold = random_.chance(0.9) ? holds_.front() : draw(random_, tenancy_.holds);
  switch (random_.below(8)) {
    case 0: return issue(locks::SetHoldValue{hold.lease, hold.lock, hold.token, "mine"});
    case 1:
      return issue(locks::Convert{hold.lease, hold.lock, hold.token, base::Mode::kExclusive, {1}});
    default:
      if (hold.token == holds_.front().token) holds_.erase(holds_.begin());
      return issue(locks::Release{hold.lease, hold.lock, hold.token, random_.chance(0.2)});
  }
}

void Tenant::administer() {
  if (!tenancy_.others_are_safe) return issue(locks::SetRule{{"", "*"}, Right::kAdmin});
  const uint64_t choice = random_.below(20);
  if (choice < 3) return issue(locks::EnableRules{choice != 0 || random_.chance(0.5)});
  if (choice < 7) {
    const auto capacity = static_cast<uint32_t>(random_.below(kOwnCapacity + 3));
    return issue(locks::SetCapacity{std::string(kResizedSemaphore), capacity, "why", "who"});
  }
  if (choice < 10 && !tenancy_.holds.empty()) {
    const Tenancy::Hold& hold = draw(random_, tenancy_.holds);
    return issue(locks::ForceRelease{hold.lock, hold.token, "why", "who"});
  }
  issue(draw_rule());
}

locks::SetRule Tenant::draw_rule() {
  locks::SetRule rule{{draw(random_, kPrefixes), draw(random_, kWho)}};
  if (rule.key == base::RuleKey{"", "*"}) rule.key.who = "carol";
  if (has_intruder_ && random_.chance(0.1)) rule.key.who = base::kAnyCertificate;
  constexpr std::array kRights = {Right::kNone, Right::kRead, Right::kRead, Right::kUse,
                                  Right::kUse,  Right::kUse,  Right::kAdmin};
  rule.right = draw(random_, kRights);
  rule.remove = random_.chance(0.15);
  return rule;
}

locks::Acquire Tenant::draw_acquire() {
  locks::Acquire acquire{.lease = some_lease(), .holder = {random_.next() | 1}, .agent = {1}};
  const base::Mode mode = random_.chance(0.4) ? base::Mode::kShared : base::Mode::kExclusive;
  if (random_.chance(0.7)) acquire.locks.push_back({draw(random_, kNames), mode});
  if (acquire.locks.empty() || random_.chance(0.3)) {
    const auto permits = static_cast<uint32_t>(random_.between(1, kOwnCapacity));
    acquire.locks.push_back({std::string(kResizedSemaphore), base::Mode::kExclusive, permits,
                             kOwnCapacity, base::LockKind::kSemaphore});
    acquire.agent = {};  // the cell doesn't see a deadlock that a lower capacity makes
  }
  acquire.wait = random_.chance(0.7);
  if (random_.chance(0.2)) acquire.max_hold_ms = 1'000;
  return acquire;
}

locks::Txn Tenant::draw_txn() {
  locks::Txn txn;
  txn.compare.push_back({draw(random_, kNames), locks::Compare::Target::kVersion});
  for (auto* branch : {&txn.then, &txn.orelse}) {
    locks::TxnOp op{static_cast<locks::TxnOp::Kind>(random_.below(3)), draw(random_, kNames)};
    if (op.kind == locks::TxnOp::Kind::kPut) {
      op.lease = some_lease();
      op.sequential = random_.chance(0.2);
    }
    branch->push_back(std::move(op));
  }
  return txn;
}

base::LeaseId Tenant::some_lease() {
  return tenancy_.leases.empty() || random_.chance(0.85) ? lease_ : draw(random_, tenancy_.leases);
}

// Now and then its certificate seems to have run out. The last tenant sometimes comes without a
// name, so that there are leases to be claimed.
base::Principal Tenant::principal() {
  const bool is_last = index_ + 1 == options_.tenants;
  if (is_last && !cluster_.model().model().rules().enabled && random_.chance(0.5)) return {};
  base::Principal who = kPrincipals[index_];
  who.expired = !who.certificate.empty() && random_.chance(0.05);
  return who;
}

// -- the bystander and the intruder ---------------------------------------------------------------

void Tenant::intrude() {
  if (draining_ || world_.failed()) return;
  world_.after(draw_between(intrusions_, 20, 200) * kMs, [this] { intrude(); });
  const base::LeaseId lease = bystanders_lease_;
  if (!lease) {
    return send_once(
        bystander_,
        locks::OpenLease{base::kMinLeaseTtlMs, 0, kSecret, {.user = std::string(kBystander)}});
  }
  switch (intrusions_.below(6)) {
    case 0: send_once(intruder_, locks::Release{lease, "t/a", {1}}); break;
    case 1: send_once(intruder_, locks::AdoptLease{lease, kSecret, {}}); break;
    case 2: send_once(intruder_, locks::SetLeaseTtl{lease, 60'000}); break;
    default: send_once(intruder_, locks::CloseLease{lease, {}});
  }
  const std::optional<uint32_t> leader = cluster_.active_node();
  if (!leader || intrusions_.chance(0.3)) return;  // so the lease expires now and then
  // No lease has the second id. That renewal shows when the first one's answer is due.
  for (const base::LeaseId id : {lease, base::LeaseId{UINT32_MAX}}) {
    cluster_.renew(host_, *leader, {{id}, {}, 0, bystander_.by},
                   [=, this](const CallResult& result) {
                     if (!result.renewal || result.renewal->error || id != bystanders_lease_)
                       return;
                     if (result.renewal->leases[0] == node::Renewal::kNotFound)
                       bystanders_lease_ = {};
                   });
  }
}

void Tenant::send_once(Role& role, locks::Body body) {
  const std::optional<uint32_t> leader = cluster_.active_node();
  if (!leader) return;
  ++role.number;
  locks::Command command{{role.client, role.number, role.number, {}}, std::move(body), role.by};
  if (!role.client) command = {{}, locks::RegisterClient{}, role.by};
  cluster_.command(host_, *leader, command, [this, &role](const CallResult& result) {
    if (!result.answer) return;
    if (const auto* registered = std::get_if<locks::ClientRegistered>(&*result.answer)) {
      role.client = registered->client;
    } else if (const auto* opened = std::get_if<locks::LeaseOpened>(&*result.answer)) {
      bystanders_lease_ = opened->lease;
    } else if (const auto* error = std::get_if<base::Error>(&*result.answer)) {
      if (error->code == ErrorCode::kUnknownClient) role.client = {};
    }
  });
}

// -- operations -----------------------------------------------------------------------------------

void Tenant::issue(locks::Body body) {
  const uint64_t serial = ++last_serial_;
  locks::Command command{{}, std::move(body), principal()};
  if (client_) {
    command.op = {client_, serial, operations_.empty() ? serial : operations_.begin()->first};
    for (uint64_t done = std::max(command.op.lowest_unanswered, serial - std::min(serial, kTold));
         done < serial; ++done) {
      if (!operations_.contains(done)) command.op.answered.push_back(done);
    }
    remember(tenancy_.commands, command);
  }
  Operation operation{std::move(command)};
  const auto* acquire = std::get_if<locks::Acquire>(&operation.command.body);
  if (acquire != nullptr && earliness_.chance(0.5)) {
    operation.command.is_early = true;
    operation.is_forbidden = forbids_renewal(acquire->lease, operation.command.by);
  }
  operations_.emplace(serial, std::move(operation));
  send(serial);
}

uint32_t Tenant::some_node() {
  const std::optional<uint32_t> leader = cluster_.active_node();
  if (leader && (draining_ || random_.chance(0.9))) return *leader;
  return static_cast<uint32_t>(random_.below(cluster_.size()));
}

void Tenant::send(uint64_t serial) {
  Operation& operation = operations_.at(serial);
  const uint64_t attempt = ++operation.attempt;
  if (attempt > kEarlyAttempts) operation.command.is_early = false;
  cluster_.command(host_, some_node(), operation.command,
                   [=, this](const CallResult& result) { on_result(serial, attempt, result); });
  world_.after(700 * kMs, [=, this] { on_result(serial, attempt, {}); });
}

void Tenant::on_result(uint64_t serial, uint64_t attempt, const CallResult& result) {
  const auto found = operations_.find(serial);
  if (found == operations_.end() || world_.failed()) return;
  if (!is_no_answer(result)) {
    const locks::Command command = std::move(found->second.command);
    if (command.is_early && std::holds_alternative<locks::Granted>(*result.answer) &&
        found->second.is_forbidden()) {
      world_.fail("a lease that may not be renewed was granted an early " + text_of(command));
    }
    operations_.erase(found);
    return on_answer(command, *result.answer);
  }
  if (found->second.attempt != attempt) return;
  const uint64_t paused = ++found->second.attempt;
  world_.after(draw_between(random_, 5, 60) * kMs, [=, this] {
    if (operations_.contains(serial) && operations_.at(serial).attempt == paused) send(serial);
  });
}

void Tenant::on_answer(const locks::Command& command, const locks::Answer& answer) {
  if (const auto* registered = std::get_if<locks::ClientRegistered>(&answer)) {
    client_ = registered->client;
  } else if (const auto* opened = std::get_if<locks::LeaseOpened>(&answer)) {
    remember(tenancy_.leases, lease_ = opened->lease);
  } else if (const auto* done = std::get_if<locks::Done>(&answer)) {
    reads_.on_told(done->revision);
    const auto* rule = std::get_if<locks::SetRule>(&command.body);
    tenancy_.others_are_safe |= rule != nullptr && rule->key == base::RuleKey{"", "*"};
  } else if (const auto* granted = std::get_if<locks::Granted>(&answer)) {
    const auto* acquire = std::get_if<locks::Acquire>(&command.body);
    const auto* convert = std::get_if<locks::Convert>(&command.body);
    for (size_t i = 0; i < granted->tokens.size(); ++i) {
      holds_.push_back({acquire != nullptr ? acquire->lease : convert->lease,
                        acquire != nullptr ? acquire->locks[i].name : convert->lock,
                        granted->tokens[i]});
      remember(tenancy_.holds, holds_.back());
    }
  } else if (const auto* error = std::get_if<base::Error>(&answer)) {
    if (error->code == ErrorCode::kUnknownClient && command.op.client == client_) client_ = {};
  }
}

// -- what it checks -------------------------------------------------------------------------------

std::function<bool()> Tenant::settled(std::function<bool(const locks::SimpleModel&)> holds) const {
  const locks::SimpleModel& model = cluster_.model().model();
  const uint64_t changed_at = model.rights_changed_at();
  const bool held = changed_at <= reads_.told().value && holds(model);
  return [=, &model, holds = std::move(holds)] {
    return held && model.rights_changed_at() == changed_at && holds(model);
  };
}

std::function<bool()> Tenant::forbids_renewal(base::LeaseId lease,
                                              const base::Principal& by) const {
  return settled([=](const locks::SimpleModel& model) { return model.forbids_renewal(lease, by); });
}

void Tenant::renew() {
  const base::LeaseId lease = some_lease();
  const base::Principal by = principal();
  const auto is_forbidden = forbids_renewal(lease, by);
  cluster_.renew(host_, some_node(), {{lease}, client_, 0, by},
                 [=, this](const CallResult& result) {
                   if (!result.renewal || result.renewal->error) return;
                   const node::Renewal renewal = result.renewal->leases[0];
                   if (renewal == node::Renewal::kNotFound && lease == lease_) lease_ = {};
                   if (renewal == node::Renewal::kAlive && is_forbidden()) {
                     world_.fail(by.name + " renewed lease " + std::to_string(lease.value) +
                                 " against the rules");
                   }
                 });
}

void Tenant::replay_another() {
  if (tenancy_.commands.empty()) return;
  locks::Command copy = draw(random_, tenancy_.commands);
  copy.by = kPrincipals[index_];
  const auto is_stranger =
      settled([client = copy.op.client, by = copy.by](const locks::SimpleModel& model) {
        return model.is_stranger(client, by);
      });
  if (!is_stranger()) return;
  cluster_.command(host_, some_node(), copy, [=, this](const CallResult& result) {
    if (!result.answer || std::holds_alternative<base::Error>(*result.answer) || !is_stranger())
      return;
    world_.fail("a stranger got the answer to: " + text_of(copy));
  });
}

}  // namespace holdfast::sim
