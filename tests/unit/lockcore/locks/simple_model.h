// What the lock table should do, written as simply as it can be: lists, scans, no indexes. Outcomes
// are texts. Of limits it knows quotas alone.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lockcore/base/limits.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/locks/command.h"
#include "tests/unit/lockcore/locks/model_keys.h"

namespace holdfast::locks {

class SimpleModel : public ModelKeys {
 public:
  void apply(uint64_t cell_time_ms, const Command& command) {
    pass(cell_time_ms);
    const OpId& op = command.op;
    if (!op.client) return apply_unnumbered(command);
    auto client = clients_.find(op.client.value);
    if (client == clients_.end()) return reply(op, "error unavailable");
    if (auto refusal = refuse_stranger(client->second, command.by); !refusal.empty()) {
      return reply(op, refusal);
    }
    client->second.by = command.by;
    client->second.by.expired = false;
    use(op.client.value);
    acknowledge(op);
    auto& ops = client->second.ops;
    if (is_settled(client->second, op.number)) return reply(op, "error cancelled");
    if (const auto known = ops.find(op.number); known != ops.end()) {
      if (known->second != "pending") reply(op, known->second);
      return;
    }
    const std::optional<Command> named = with_lease_named(command);
    const Command& meant = named ? *named : command;
    const auto* acquire = std::get_if<Acquire>(&meant.body);
    if (acquire != nullptr && acquire->opened_by != 0) return reply(op, "error unavailable");
    std::string outcome = refuse(meant);
    if (outcome.empty()) {
      outcome = std::visit([&](const auto& body) { return execute(op, body); }, meant.body);
    }
    if (outcome != "pending") reply(op, outcome);
    if (!std::holds_alternative<ForgetClient>(command.body)) ops[op.number] = outcome;
    serve();
  }

  // So many holds and keys of ended leases go in the batch that begins.
  void begin(const Batch& batch, size_t ends) {
    grants_left_ = ends_left_ = batch.level.value < 3 ? SIZE_MAX : ends;
    least_ends_ = ends / 128;
    counts_losses_ = batch.level.value >= 3;
    has_level_7_ = batch.level.value >= 7;
    reach(batch.level);
    pass(batch.cell_time_ms);
  }

  // Cell time moves on: delays end.
  void pass(uint64_t cell_time_ms) {
    now_ = std::max(now_, cell_time_ms);
    for (auto& [id, lease] : leases_) {
      if (lease.ended != 0 && lease.kept_until_ms <= now_) lease.kept_until_ms = 0;
    }
    std::set<std::pair<uint64_t, uint64_t>> due;
    for (const auto& [token, forced] : forced_) {
      if (forced.until <= now_) due.emplace(forced.until, token);
    }
    for (const auto& [until, token] : due) end_forced_wait(token);
    std::vector<std::pair<uint64_t, std::string>> over;
    for (const auto& [lock, delay] : delays_) {
      if (delay.until <= now_) over.emplace_back(delay.until, lock);
    }
    std::sort(over.begin(), over.end());
    for (const auto& [until, lock] : over) {
      delays_.erase(lock);
      free_up(lock);
    }
    serve();
  }

  // What is left of it to a new cell (S5): what hangs on no lease, and on no client.
  SimpleModel heir(uint64_t revision) const {
    SimpleModel heir;
    heir.revision_ = revision;
    heir.now_ = now_;
    heir.has_level_5_ = has_level_5_;
    for (const auto& [name, key] : keys_) {
      if (!key.lease) heir.keys_.emplace(name, key);
    }
    heir.sequences_ = sequences_;
    heir.policies_ = policies_;
    heir.rules_ = rules_;
    heir.rights_changed_at_ = rights_changed_at_;
    heir.refusals_until_ = refusals_until_;
    return heir;
  }
  // A new cell's wait is stored as drains.
  void take_drains_of(const base::StateRows& rows) {
    std::erase_if(policies_,
                  [](const auto& it) { return it.first.kind == base::PolicyKind::kDrain; });
    for (const base::PolicyRow& row : rows.policies) policies_.emplace(row.key, row.limits);
  }

 private:
  void reach(base::FeatureLevel level) {
    if (level.value < 5 || std::exchange(has_level_5_, true)) return;
    std::map<uint64_t, Claim*> holds;
    for (Claim& c : claims_) {
      if (c.token != 0) holds[c.token] = &c;
    }
    for (const auto& [token, hold] : holds) number_permits(*hold);
    end_forbidden_min_holds();
  }
  void end_forbidden_min_holds() {
    for (auto& [id, lease] : leases_) {
      if (has_level_5_ && lease.ended != 0 && has_forbidden(lease.id)) lease.kept_until_ms = 0;
    }
  }

  void acknowledge(const OpId& op) {
    ClientState& client = clients_.at(op.client.value);
    client.lowest = std::max(client.lowest, op.lowest_unanswered);
    client.acked.insert(op.answered.begin(), op.answered.end());
    std::vector<uint64_t> gone;
    for (const auto& [number, outcome] : client.ops) {
      if (is_settled(client, number)) gone.push_back(number);
    }
    // Those above the lowest go in the order in which the client names them.
    std::ranges::stable_sort(gone, {}, [&](uint64_t number) {
      return number < op.lowest_unanswered
                 ? -1
                 : std::ranges::find(op.answered, number) - op.answered.begin();
    });
    for (uint64_t number : gone) {
      if (client.ops.at(number) == "pending") {
        replies.push_back(reply_text(op.client, number, "error cancelled"));
        drop_wait(op.client.value, number);
      }
      client.ops.erase(number);
    }
    serve();
  }

  void apply_unnumbered(const Command& command) {
    if (const auto* body = std::get_if<RegisterClient>(&command.body)) {
      if (auto refusal = refuse(command); !refusal.empty()) return reply(command.op, refusal);
      if (body->ticket && (body->decided != leader_ || clients_.contains(body->ticket.value)))
        return;
      drop_idle();
      ++revision_;
      const uint64_t id = body->ticket ? body->ticket.value : revision_;
      clients_[id] = {body->ttl_ms == 0 ? 3'600'000 : body->ttl_ms, now_};
      clients_[id].by = command.by;
      clients_[id].by.expired = false;
      reply(command.op, number("client", id));
    } else if (const auto* leader = std::get_if<NewLeader>(&command.body)) {
      leader_ = leader->ballot;
    } else if (std::holds_alternative<AdvanceTime>(command.body)) {
      for (const auto& [id, lease] : std::map(leases_)) {
        if (lease.ended != 0 && lease.kept_until_ms == 0 && !clear(id)) break;
      }
      serve();
      while (!backlogs_.empty()) {
        free_up(backlogs_.extract(backlogs_.begin()).value());
        serve();
        if (grants_left_ == 0) break;
        --grants_left_;
      }
    } else if (const auto* checkpoint = std::get_if<CheckpointLeases>(&command.body)) {
      if (checkpoint->decided != leader_) return;
      for (const CheckpointLeases::Remainder& remainder : checkpoint->leases) {
        const auto lease = leases_.find(remainder.lease.value);
        if (!has_lease(remainder.lease)) continue;
        lease->second.left_ms = std::min(remainder.left_ms, lease->second.ttl_ms);
      }
    } else if (const auto* change = std::get_if<Reconfigure>(&command.body)) {
      if (change->config.version.value != config_version_ + 1) return;
      config_version_ = change->config.version.value;
      reach(change->config.level);
      note(EventType::kMember);
    } else if (const auto& expire = std::get<ExpireLeases>(command.body);
               expire.decided == leader_) {
      std::vector<uint64_t> ending;
      for (base::LeaseId id : expire.leases) {
        const bool twice = std::find(ending.begin(), ending.end(), id.value) != ending.end();
        if (has_lease(id) && !twice) ending.push_back(id.value);
      }
      end_leases(ending, true);
      serve();
    }
  }

  void drop_idle() {
    for (int i = 0; i < 4; ++i) {
      auto oldest = clients_.end();
      for (auto c = clients_.begin(); c != clients_.end(); ++c) {
        const auto end_of = [](const auto& x) { return x->second.last_use + x->second.ttl; };
        if (oldest == clients_.end() || end_of(c) < end_of(oldest)) oldest = c;
      }
      if (oldest == clients_.end()) return;
      if (oldest->second.last_use + oldest->second.ttl >= now_) return;
      bool in_use = false;
      for (const auto& [id, lease] : leases_) in_use |= lease.client.value == oldest->first;
      for (const Claim& c : claims_) in_use |= c.token == 0 && c.client == oldest->first;
      if (in_use) oldest->second.last_use = now_;
      if (!in_use) clients_.erase(oldest);
    }
  }

  std::string execute(const OpId& op, const OpenLease& body) {
    const auto owner = owned_by(op, body.owner);
    if (exceeds_leases(counted_as(*owner))) return kExhausted;
    const bool is_foreign =
        has_lease(body.caller) && !rules_.may_act_for(owner->proven, name_of(body.caller.value));
    base::LeaseRow& lease = leases_[note(EventType::kLeaseOpen, "", revision_ + 1)];
    lease.id = {revision_};
    lease.client = op.client;
    lease.ttl_ms = body.ttl_ms == 0 ? base::kDefaultLeaseTtlMs : body.ttl_ms;
    lease.lock_delay_ms = body.lock_delay_ms;
    lease.secret = base::Secret(body.secret);
    lease.owner = owner;
    lease.min_hold_ms = body.min_hold_ms;
    lease.drop_on_disconnect = body.drop_on_disconnect;
    if (body.caller < lease.id && !is_foreign) lease.caller = body.caller;
    return number("lease", revision_);
  }
  std::string execute(const OpId& op, const AdoptLease& body) {
    const uint64_t id = body.lease.value;
    if (!has_lease({id})) return "error leaseNotFound";
    base::LeaseRow& lease = leases_.at(id);
    if (lease.client == op.client && op.number < lease.adopted) return "error leaseNotFound";
    if (std::string_view(lease.secret) != body.secret) return "error permissionDenied";
    end_waits_of(id);
    for (Claim& c : claims_) {
      if (c.lease == id) c.agent = kNobody;
    }
    if (lease.client != op.client) use(lease.client.value);
    lease.client = op.client;
    lease.adopted = op.number;
    lease.left_ms = 0;
    lease.ttl_number = 0;
    const bool is_renamed = lease.owner->proven != clients_.at(op.client.value).by;
    lease.owner = owned_by(op, body.owner);
    note(EventType::kLeaseOpen, "", id);
    if (is_renamed) rights_changed_at_ = revision_;
    return number("lease", id);
  }
  std::shared_ptr<const base::Owner> owned_by(const OpId& op, base::Owner owner) const {
    owner.proven = clients_.at(op.client.value).by;
    return std::make_shared<const base::Owner>(std::move(owner));
  }
  std::string execute(const OpId& op, const ClaimLease& body) {
    if (!is_there(op, body.lease)) return "error leaseNotFound";
    base::LeaseRow& lease = leases_.at(body.lease.value);
    if (std::string_view(lease.secret) != body.secret) return kDenied;
    if (lease.owner->proven.name == "*" && clients_.at(op.client.value).by.name != "*") {
      lease.owner = owned_by(op, *lease.owner);
      end_waits([&](const Claim& c) { return c.lease == lease.id.value && is_forbidden(c); },
                kDenied);
      rights_changed_at_ = note(EventType::kLeaseOpen, "", lease.id.value);
    }
    return number("done", revision_);
  }
  std::string execute(const OpId& op, const SetLeaseTtl& body) {
    if (!is_there(op, body.lease)) return "error leaseNotFound";
    base::LeaseRow& lease = leases_.at(body.lease.value);
    if (lease.client != op.client) return "error invalidArgument";
    if (op.number < lease.ttl_number) return "error conflict";
    if (has_forbidden(body.lease)) return kDenied;
    lease.ttl_ms = body.ttl_ms;
    lease.ttl_number = op.number;
    lease.left_ms = std::min(lease.left_ms, body.ttl_ms);
    return number("done", revision_);
  }
  // There, and if it was adopted, this client's.
  bool is_there(const OpId& op, base::LeaseId lease) const {
    const auto found = leases_.find(lease.value);
    if (!has_lease(lease)) return false;
    const base::LeaseRow& row = found->second;
    return row.adopted == 0 || (row.client == op.client && op.number >= row.adopted);
  }
  std::string execute(const OpId& op, const CloseLease& body) {
    if (!is_there(op, body.lease)) return "error leaseNotFound";
    const std::string outcome = number("done", revision_ + 1);
    end_leases({body.lease.value});
    return outcome;
  }
  std::string execute(const OpId& op, Acquire body) {
    if (!is_there(op, body.lease)) return "error leaseNotFound";
    for (LockRequest& request : body.locks) {
      const auto set = policies_.find({base::PolicyKind::kCapacity, request.name});
      if (set == policies_.end()) continue;
      request.capacity = static_cast<uint32_t>(set->second.locks);
      if (request.kind != base::LockKind::kSemaphore) return "error invalidArgument";
    }
    return acquire(op, body);
  }
  std::string acquire(const OpId& op, const Acquire& body) {
    if (auto taken_up = take_up(op, body)) return *taken_up;
    for (const LockRequest& request : body.locks) {
      if (request.capacity != 0 && request.permits > request.capacity) {
        return "error invalidArgument";
      }
    }
    std::vector<Claim> wanted;
    bool free = true;
    for (const LockRequest& request : body.locks) {
      for (const Claim& lost : lost_holds(request.name)) {
        if (lost.kind != request.kind || lost.capacity != request.capacity) {
          return "error invalidArgument";
        }
      }
      for (const Claim& c : claims_) {
        if (c.lock != request.name) continue;
        if (c.kind != request.kind || c.capacity != request.capacity) {
          return "error invalidArgument";
        }
        if (c.lease == body.lease.value && c.holder == body.holder.value) {
          return "error invalidArgument";
        }
      }
      wanted.push_back({request.name, body.lease.value, body.holder.value, body.agent.value,
                        request.mode, request.kind, request.permits, request.capacity, 0,
                        op.client.value, op.number, 0});
      free = free && !is_blocked(wanted.back(), claims_.size());
    }
    if (exceeds_claims(wanted, false)) return kExhausted;
    if (!free && !body.wait) return refuse_busy(wanted);
    if (!free && exceeds_claims(wanted, true)) return kExhausted;
    if (!free && would_deadlock(wanted, agent_of)) return refuse_deadlock(body.lease);
    if (free) keep_from_now(body.lease.value);
    std::string outcome = "token";
    for (Claim& claim : wanted) {
      if (free) outcome += make_hold(claim);
      claim.value = body.value;
      note(free ? EventType::kGrant : EventType::kQueue, claim, claim.value);
      claims_.push_back(claim);
    }
    return free ? outcome : "pending";
  }
  // Returns the hold's part of the outcome.
  std::string make_hold(Claim& claim) {
    claim.token = revision_ + 1;
    number_permits(claim);
    return token_text(claim.token, claim.permit_numbers);
  }
  void keep_from_now(uint64_t id) {
    base::LeaseRow& lease = leases_.at(id);
    if (lease.min_hold_ms != 0) lease.kept_until_ms = now_ + lease.min_hold_ms;
  }
  // The first hold of an adopted lease that is as the request has it, or the last that isn't.
  std::optional<std::string> take_up(const OpId& op, const Acquire& body) {
    for (const LockRequest& request : body.locks) {
      std::vector<Claim*> orphans;
      for (Claim& c : claims_) {
        const bool its = c.lock == request.name && c.lease == body.lease.value && c.token != 0;
        if (its && c.agent == kNobody) orphans.push_back(&c);
      }
      if (orphans.empty()) continue;
      const auto fits = [&](const Claim* c) {
        return c->mode == request.mode && c->permits == request.permits;
      };
      std::sort(orphans.begin(), orphans.end(),
                [](const Claim* a, const Claim* b) { return a->token < b->token; });
      const auto found = std::find_if(orphans.begin(), orphans.end(), fits);
      if (found == orphans.end() || body.locks.size() > 1) return "error invalidArgument";
      Claim& hold = **found;
      if (hold.kind != request.kind || hold.capacity != request.capacity) {
        return "error invalidArgument";
      }
      for (const Claim& c : claims_) {
        const bool same = c.lease == body.lease.value && c.holder == body.holder.value;
        if (same && c.lock == request.name && &c != &hold) return "error invalidArgument";
        if (c.converts == hold.token) return "error invalidArgument";
      }
      hold.holder = body.holder.value;
      hold.agent = body.agent.value;
      hold.number = op.number;
      const uint64_t token = hold.token = revision_ + 1;
      note(EventType::kConvert, hold);
      going_on_.insert(token);
      if (!body.value.empty()) proclaim(hold, body.value);
      return "token" + token_text(token, hold.permit_numbers);
    }
    return std::nullopt;
  }
  std::string execute(const OpId& op, const Convert& body) {
    if (!is_there(op, body.lease)) return "error leaseNotFound";
    Claim* hold = find_hold(body.lease, body.lock, body.token);
    if (hold == nullptr) return "error notHeld";
    if (hold->kind != base::LockKind::kLock) return "error invalidArgument";
    for (const Claim& c : claims_) {
      if (c.converts == hold->token) return "error invalidArgument";
    }
    if (hold->mode == body.mode) return number("token", hold->token);
    if (is_weaker(body.mode, hold->mode)) {
      hold->mode = body.mode;
      note(EventType::kConvert, *hold);
      free_up(hold->lock);
      return number("token", hold->token);
    }
    Claim wanted = *hold;
    wanted.converts = hold->token;
    wanted.token = 0;
    wanted.mode = body.mode;
    wanted.agent = body.agent.value;
    wanted.client = op.client.value;
    wanted.number = op.number;
    if (!is_blocked(wanted, claims_.size())) {
      convert(*hold, body.mode);
      return number("token", hold->token);
    }
    if (!body.wait) return "error wouldBlock";
    if (exceeds_claims({wanted}, true)) return kExhausted;
    if (would_deadlock({wanted}, agent_of) || would_deadlock({wanted}, converted_by)) {
      return refuse_deadlock(body.lease);
    }
    note(EventType::kQueue, wanted.lock, wanted.lease, wanted.converts);
    claims_.push_back(wanted);
    return "pending";
  }
  std::string execute(const OpId& op, const SetHoldValue& body) {
    if (!is_there(op, body.lease)) return "error leaseNotFound";
    Claim* hold = find_hold(body.lease, body.lock, body.token);
    if (hold == nullptr) return "error notHeld";
    proclaim(*hold, body.value);
    return number("done", revision_);
  }
  void proclaim(Claim& hold, const std::string& value) {
    hold.value = value;
    note(EventType::kValue, hold, value);
  }
  std::string execute(const OpId&, const ForceRelease& body) {
    const auto forced = forced_.find(body.token.value);
    if (forced != forced_.end() && forced->second.hold.lock == body.lock && body.now) {
      note(EventType::kDelay, body.lock, forced->second.hold.lease, body.token.value);
      end_forced_wait(body.token.value);
      return number("done", revision_);
    }
    const auto hold = std::find_if(claims_.begin(), claims_.end(), [&](const Claim& c) {
      return c.token == body.token.value && c.token != 0 && c.lock == body.lock;
    });
    if (hold == claims_.end()) return "error notHeld";
    base::LeaseRow& lease = leases_.at(hold->lease);
    lease.losses += counts_losses_;
    if (has_level_7_ && !body.now && lease.ended == 0) {
      const uint64_t delay_until = lease.lock_delay_ms == 0 ? 0 : now_ + lease.lock_delay_ms;
      forced_[body.token.value] = {*hold, now_ + lease.ttl_ms, delay_until};
    }
    end_conversion_of(body.token.value);
    drop_claims([&](const Claim& c) { return c.token == body.token.value; }, EventType::kForce);
    return number("done", revision_);
  }
  void end_forced_wait(uint64_t token) {
    const Forced forced = forced_.extract(token).mapped();
    if (forced.delay_until > now_) join_delay(forced.hold, forced.delay_until);
    free_up(forced.hold.lock);
  }
  std::string execute(const OpId& by, const Txn& body) {
    bool holds_all = true;
    for (const Compare& compare : body.compare) holds_all = holds_all && holds(compare);
    const std::vector<TxnOp>& ops = holds_all ? body.then : body.orelse;
    for (const TxnOp& op : ops) {
      if (op.lease && !is_there(by, op.lease)) return "error leaseNotFound";
      if (has_level_7_ && drops_lease(op)) return "error invalidArgument";
    }
    if (exceeds_bytes(ops)) return kExhausted;
    std::optional<Writer> writer;
    if (has_level_7_) writer = Writer{clients_.at(by.client.value).by.name};
    for (const Compare& guard : body.compare) {
      const bool fences = guard.target == Compare::Target::kHolds && is_so(0, guard.relation);
      if (writer && fences && holds(guard) && writer->token == 0) writer->token = guard.number;
    }
    TxnDone done{holds_all, {}, {}};
    for (const TxnOp& op : ops) done.results.push_back(carry_out(op, writer));
    done.revision = {revision_};
    return text_of(done);
  }
  std::string execute(const OpId&, const SetPolicy& body) {
    if (body.end && !policies_.contains(body.key)) return "error notHeld";
    note(EventType::kPolicy, body.key.name);
    if (!body.end) {
      policies_[body.key] = body.limits;
      return number("done", revision_);
    }
    policies_.erase(body.key);
    const std::string outcome = number("done", revision_);
    if (body.key.kind != base::PolicyKind::kDrain) return outcome;
    std::set<std::string> locks;
    for (const Claim& c : claims_) locks.insert(c.lock);
    for (const std::string& lock : locks) {
      if (lock.starts_with(body.key.name)) free_up(lock);
    }
    return outcome;
  }

  std::string execute(const OpId&, const SetCapacity& body) {
    const base::PolicyKey key{base::PolicyKind::kCapacity, body.lock};
    if (body.capacity == 0) {
      if (policies_.erase(key) == 0) return "error notHeld";
      return number("done", note(EventType::kPolicy, body.lock));
    }
    std::vector<Claim*> concerned;
    for (Claim& c : claims_) {
      if (c.lock == body.lock) concerned.push_back(&c);
    }
    if (const auto delay = delays_.find(body.lock); delay != delays_.end()) {
      for (Claim& lost : delay->second.lost) concerned.push_back(&lost);
    }
    for (auto& [token, forced] : forced_) {
      if (forced.hold.lock == body.lock) concerned.push_back(&forced.hold);
    }
    if (!concerned.empty() && concerned[0]->kind != base::LockKind::kSemaphore) {
      return "error invalidArgument";
    }
    for (Claim* c : concerned) c->capacity = body.capacity;
    policies_[key] = {.locks = body.capacity};
    const std::string outcome = number("done", note(EventType::kPolicy, body.lock));
    free_up(body.lock);
    end_waits([&](const Claim& c) { return c.lock == body.lock && c.permits > body.capacity; },
              "error invalidArgument");
    return outcome;
  }

  std::string execute(const OpId&, const SetRule& body) {
    if (!body.remove) {
      rules_.rules[body.key] = body.right;
    } else if (rules_.rules.erase(body.key) == 0) {
      return "error notHeld";
    }
    return change_rights(body.key.prefix);
  }
  std::string execute(const OpId& op, const EnableRules& body) {
    if (body.enable == rules_.enabled) return number("done", revision_);
    const bool stays_admin = rules_.right_of(clients_.at(op.client.value).by, "") == Right::kAdmin;
    if (body.enable && !stays_admin) return "error conflict";
    rules_.enabled = body.enable;
    return change_rights("");
  }
  // The waits that are forbidden now end: lock by lock, conversions first.
  std::string change_rights(const std::string& prefix) {
    rights_changed_at_ = note(EventType::kPolicy, prefix);
    std::set<std::string> locks;
    for (const Claim& c : claims_) {
      if (c.lock.starts_with(prefix)) locks.insert(c.lock);
    }
    for (const std::string& lock : locks) {
      for (const bool converts : {true, false}) {
        end_waits(
            [&](const Claim& c) {
              return c.lock == lock && (c.converts != 0) == converts && is_forbidden(c);
            },
            kDenied);
      }
    }
    end_forbidden_min_holds();
    return number("done", rights_changed_at_);
  }
  bool is_forbidden(const Claim& wait) const {
    return !rules_.may(clients_.at(wait.client).by, Right::kUse, wait.lock) ||
           !rules_.may(name_of(wait.lease), Right::kUse, wait.lock);
  }
  // In the order of their queues, each with its whole request.
  template <class Which>
  void end_waits(Which which, const char* outcome) {
    const auto is_next = [&](const Claim& c) { return c.token == 0 && which(c); };
    for (auto next = std::ranges::find_if(claims_, is_next); next != claims_.end();
         next = std::ranges::find_if(claims_, is_next)) {
      settle(*next, outcome);
      drop_wait(next->client, next->number);
    }
  }

  // The first lock that can't be had; if only a delay keeps it from that, so it says.
  std::string refuse_busy(const std::vector<Claim>& wanted) {
    for (const Claim& claim : wanted) {
      if (!is_blocked(claim, claims_.size())) continue;
      const auto delays = std::exchange(delays_, {});
      const auto forced = std::exchange(forced_, {});
      const bool only_delayed = !is_blocked(claim, claims_.size());
      delays_ = delays;
      forced_ = forced;
      return only_delayed ? "error lockDelay" : "error wouldBlock";
    }
    return "";
  }
  void end_conversion_of(uint64_t token) {
    for (const Claim& c : claims_) {
      if (c.converts != token) continue;
      settle(c, "error notHeld");
      break;
    }
    drop_claims([&](const Claim& c) { return c.converts == token; });
  }
  std::string execute(const OpId& op, const Release& body) {
    if (!is_there(op, body.lease)) return "error leaseNotFound";
    if (is_forced(body.lock, body.token, body.lease)) end_forced_wait(body.token.value);
    if (find_hold(body.lease, body.lock, body.token) == nullptr) return "error notHeld";
    base::LeaseRow& lease = leases_.at(body.lease.value);
    lease.losses += counts_losses_ && op.client != lease.client;
    end_conversion_of(body.token.value);
    drop_claims([&](const Claim& c) { return c.token == body.token.value; },
                body.overdue ? EventType::kExpire : EventType::kRelease);
    return number("done", revision_);
  }
  std::string execute(const OpId& op, const CancelWait& body) {
    ClientState& client = clients_.at(op.client.value);
    if (body.target >= op.number) return "error invalidArgument";
    if (is_settled(client, body.target)) return "waitCancelled";
    std::string& outcome = client.ops[body.target];
    if (!outcome.empty() && outcome != "pending") {
      return outcome.starts_with("error") ? "waitCancelled" : outcome;
    }
    if (outcome == "pending") {
      drop_wait(op.client.value, body.target);
      replies.push_back(reply_text(op.client, body.target, "error cancelled"));
    }
    outcome = "error cancelled";
    return "waitCancelled";
  }
  std::string execute(const OpId& op, const ForgetClient&) {
    for (const auto& [number, outcome] : clients_.at(op.client.value).ops) {
      if (outcome != "pending") continue;
      replies.push_back(reply_text(op.client, number, "error cancelled"));
      drop_wait(op.client.value, number);
    }
    clients_.erase(op.client.value);
    return number("done", revision_);
  }
  template <class Other>
  std::string execute(const OpId&, const Other&) {
    return "";
  }

  // Each that goes takes a revision, holds in grant order, waits in queue order. `how`: holds end.
  template <class Which>
  void drop_claims(Which which, EventType how = EventType::kRelease) {
    std::vector<const Claim*> going;
    for (const Claim& c : claims_) {
      if (which(c)) going.push_back(&c);
    }
    std::stable_sort(going.begin(), going.end(),
                     [](const Claim* a, const Claim* b) { return a->token < b->token; });
    for (const Claim* c : going) {
      free_up(c->lock);
      note(c->token == 0 ? EventType::kCancel : how, *c);
      const bool is_lost = how != EventType::kRelease && c->token != 0;
      if (is_lost && leases_.at(c->lease).lock_delay_ms != 0) delay(*c);
    }
    std::erase_if(claims_, which);
  }
  // What a lost holder may still do, nobody else may, for a while. It is a change of its own.
  void delay(const Claim& lost) {
    note(EventType::kDelay, lost);
    if (!forced_.contains(lost.token))
      join_delay(lost, now_ + leases_.at(lost.lease).lock_delay_ms);
  }
  void join_delay(const Claim& lost, uint64_t until) {
    Delay& delay = delays_[lost.lock];
    delay.until = std::max(delay.until, until);
    delay.lost.push_back(lost);
  }
  void drop_wait(uint64_t client, uint64_t number) {
    drop_claims(
        [&](const Claim& c) { return c.token == 0 && c.client == client && c.number == number; });
  }

  void end_leases(const std::vector<uint64_t>& ending, bool lost = false) {
    for (uint64_t lease : ending) {
      note(lost ? EventType::kLeaseExpire : EventType::kLeaseClose, "", lease);
      end_waits_of(lease);
    }
    for (uint64_t lease : ending) {
      base::LeaseRow& row = leases_.at(lease);
      row.ended = lost ? 2 : 1;
      for (const auto& [token, forced] : std::map(forced_)) {
        if (forced.hold.lease == lease) end_forced_wait(token);
      }
      ends_left_ = std::max(ends_left_, least_ends_);
      const bool holds = std::ranges::find(claims_, lease, &Claim::lease) != claims_.end();
      const bool may_keep = !has_level_5_ || !has_forbidden(row.id);
      if (holds && may_keep && row.kept_until_ms > now_) continue;
      row.kept_until_ms = 0;
      clear(lease);
    }
  }

  // Holds by their tokens, then keys in the order of their last changes. True: all have gone.
  bool clear(uint64_t lease) {
    const auto may_end = [this] { return ends_left_ > 0 && ends_left_-- > 0; };
    std::set<uint64_t> tokens;
    for (const Claim& c : claims_) {
      if (c.lease == lease) tokens.insert(c.token);
    }
    for (const uint64_t token : tokens) {
      if (!may_end()) return false;
      drop_claims([&](const Claim& c) { return c.token == token; },
                  leases_.at(lease).ended == 2 ? EventType::kExpire : EventType::kRelease);
    }
    std::map<uint64_t, std::string> keys;
    for (const auto& [name, key] : keys_) {
      if (key.lease.value == lease) keys[key.revision.value] = name;
    }
    for (const auto& [revision, name] : keys) {
      if (!may_end()) return false;
      note_key(EventType::kDelete, name, {lease}, std::nullopt);
      keys_.erase(name);
    }
    use(leases_.at(lease).client.value);
    leases_.erase(lease);
    return true;
  }

  void end_waits_of(uint64_t lease) {
    for (const Claim& c : claims_) {
      if (c.lease != lease || c.token != 0) continue;
      // Once for a request for several locks.
      if (clients_.at(c.client).ops[c.number] == "pending") settle(c, "error leaseNotFound");
    }
    drop_claims([&](const Claim& c) { return c.lease == lease && c.token == 0; });
  }

  // A lock lost a claim, or one of its claims changed.
  void free_up(const std::string& lock) {
    if (std::find(freed_.begin(), freed_.end(), lock) == freed_.end()) freed_.push_back(lock);
  }

  // Grants whatever conflicts with nobody who holds or waits before it, of the locks that were
  // freed, in the order in which they were.
  void serve() {
    for (size_t by_command = freed_.size(); !freed_.empty(); by_command -= by_command > 0) {
      const std::string lock = freed_.front();
      freed_.erase(freed_.begin());
      for (bool counts = by_command == 0; !backlogs_.contains(lock); counts = true) {
        const Claim* next = next_due(lock);
        if (next == nullptr) break;
        if (counts && grants_left_ == 0) {
          backlogs_.insert(lock);
        } else {
          const uint64_t before = revision_;
          grant(next->client, next->number);
          if (counts) grants_left_ -= std::min<size_t>(grants_left_, revision_ - before);
        }
      }
      const auto waits = [&](const Claim& c) { return c.lock == lock && c.token == 0; };
      if (std::ranges::none_of(claims_, waits)) backlogs_.erase(lock);
    }
  }

  Claim* find_hold(base::LeaseId lease, const std::string& lock, base::Token token) {
    for (Claim& c : claims_) {
      const bool held = c.token != 0 && c.token == token.value;
      if (held && c.lease == lease.value && c.lock == lock) return &c;
    }
    return nullptr;
  }

  void convert(Claim& hold, base::Mode mode) {
    hold.token = revision_ + 1;
    hold.mode = mode;
    going_on_.insert(hold.token);
    note(EventType::kConvert, hold);
    free_up(hold.lock);
  }

  void grant(uint64_t client, uint64_t number) {
    std::string outcome = "token";
    std::vector<std::string> locks;
    const Claim any = *std::find_if(claims_.begin(), claims_.end(), [&](const Claim& c) {
      return c.token == 0 && c.client == client && c.number == number;
    });
    if (any.converts != 0) {
      Claim& hold = *find_hold(base::LeaseId{any.lease}, any.lock, base::Token{any.converts});
      convert(hold, any.mode);
      outcome += token_text(hold.token);
      std::erase_if(claims_, [&](const Claim& c) { return c.converts == any.converts; });
    } else {
      keep_from_now(any.lease);
      for (Claim& c : claims_) {
        if (c.token != 0 || c.client != client || c.number != number) continue;
        outcome += make_hold(c);
        note(EventType::kGrant, c, c.value);
        locks.push_back(c.lock);
      }
      if (locks.size() > 1) {
        for (const std::string& lock : locks) free_up(lock);
      }
    }
    settle(any, outcome);
  }
  void settle(const Claim& waiter, const std::string& outcome) {
    clients_.at(waiter.client).ops[waiter.number] = outcome;
    use(waiter.client);
    replies.push_back(reply_text(base::ClientId{waiter.client}, waiter.number, outcome));
  }

  // Whoever waits or holds, or nobody in particular.
  using Who = std::pair<uint64_t, uint64_t>;
  static Who agent_of(const Claim& c) { return c.agent == 0 ? Who{} : Who{c.lease, c.agent}; }
  // A hold that waits for another mode isn't about to be released, whoever asked for it.
  static Who converted_by(const Claim& c) { return {0, c.converts != 0 ? c.converts : c.token}; }

  // A script that waits keeps its caller waiting, and that one's caller.
  std::set<Who> with_callers(Who who) const {
    std::set<Who> all{who};
    while (who.second == base::kScriptAgent.value && has_lease(leases_.at(who.first).caller)) {
      who.first = leases_.at(who.first).caller.value;
      all.insert(who);
    }
    return all;
  }

  // Through those of `among` that it waits for, and that they wait for, and so on.
  bool waits_for_itself(Who first, const std::set<Who>& among, Who (*who)(const Claim&)) const {
    std::set<Who> awaited;
    for (std::vector<Who> todo{first}; !todo.empty();) {
      const Who one = todo.back();
      todo.pop_back();
      for (size_t i = 0; i < claims_.size(); ++i) {
        const Claim& c = claims_[i];
        if (c.token != 0 || !with_callers(who(c)).contains(one)) continue;
        for (const Claim& other : claims_) {
          if (other.lock != c.lock || !among.contains(who(other))) continue;
          const bool has_permits = c.kind == base::LockKind::kSemaphore && other.token != 0;
          const auto is_other = [&other](const Claim& each) { return &each == &other; };
          if (!has_permits && !is_blocked(c, i, is_other)) continue;
          if (awaited.insert(who(other)).second) todo.push_back(who(other));
        }
      }
    }
    return std::ranges::any_of(with_callers(first), [&](Who one) { return awaited.contains(one); });
  }

  // By the definition: the request waits. Whoever could be served, if all those were gone who can
  // be served, goes too, until nobody more can. Is whoever asks left, as a part of a cycle and not
  // just behind one?
  bool would_deadlock(const std::vector<Claim>& wanted, Who (*who)(const Claim&)) {
    const Who asks = who(wanted.front());
    if (asks == Who{}) return false;
    const std::vector<Claim> before = claims_;
    const auto delays = std::exchange(delays_, {});  // they end by themselves
    const auto forced = std::exchange(forced_, {});
    const auto policies = std::exchange(policies_, {});
    claims_.insert(claims_.end(), wanted.begin(), wanted.end());
    std::set<Who> stuck;
    for (const Claim& c : claims_) {
      if (c.token == 0 && who(c) != Who{}) stuck.merge(with_callers(who(c)));
    }
    const auto is_stuck = [&](const Claim& c) { return stuck.contains(who(c)); };
    for (bool changed = true; changed;) {
      changed = false;
      const std::set<Who> tried = stuck;
      for (const Who& one : tried) {
        bool is_served = true;
        for (size_t i = 0; i < claims_.size(); ++i) {
          const Claim& c = claims_[i];
          if (c.token != 0 || !with_callers(who(c)).contains(one)) continue;
          is_served = is_served && !is_blocked(c, i, is_stuck);
        }
        if (is_served) changed = stuck.erase(one) != 0;
      }
    }
    const bool is_in_cycle = stuck.contains(asks) && waits_for_itself(asks, stuck, who);
    claims_ = before;
    delays_ = delays;
    forced_ = forced;
    policies_ = policies;
    return is_in_cycle;
  }
  std::string refuse_deadlock(base::LeaseId asks) {
    note(EventType::kDeadlock, "", asks.value);
    return "error deadlock";
  }

  size_t ends_left_ = SIZE_MAX, least_ends_ = 0, grants_left_ = SIZE_MAX;
  std::set<std::string> backlogs_;  // locks
  bool counts_losses_ = false, has_level_7_ = false;
  std::vector<std::string> freed_;  // locks that are still to be served
};

}  // namespace holdfast::locks
