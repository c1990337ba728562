// What the simple model holds, and the questions that it answers about that.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/locks/command.h"
#include "tests/unit/lockcore/locks/model_claims.h"
#include "tests/unit/lockcore/locks/model_quotas.h"
#include "tests/unit/lockcore/locks/model_rules.h"
#include "tests/unit/lockcore/locks/model_text.h"

namespace holdfast::locks {

class ModelState : public ModelText, public ModelClaims {
 public:
  std::vector<std::string> replies;  // of the slot at hand

  std::vector<Event> events;  // of the slot at hand

  uint64_t revision() const { return revision_; }
  const std::map<std::string, uint64_t>& sequences() const { return sequences_; }
  const ModelRules& rules() const { return rules_; }
  // The revision at which a rule or the name of a lease last changed; 0: never.
  uint64_t rights_changed_at() const { return rights_changed_at_; }
  bool is_stranger(base::ClientId id, const base::Principal& who) const {
    const auto client = clients_.find(id.value);
    return rules_.enabled && client != clients_.end() && client->second.by.name != who.name;
  }
  bool is_unknown_to(base::ClientId id, const base::Principal& who) const {
    const auto client = clients_.find(id.value);
    return client == clients_.end() || is_stranger(id, who) ||
           is_expired_stranger(who, client->second.by);
  }
  bool forbids_renewal(base::LeaseId lease, const base::Principal& who) const {
    if (!has_lease(lease)) return false;
    const base::Principal& owner = name_of(lease.value);
    return is_expired_stranger(who, owner) || rules_.is_banned(who) || rules_.is_banned(owner) ||
           !rules_.may_act_for(who, owner) || has_forbidden(lease);
  }
  static bool is_expired_stranger(const base::Principal& who, const base::Principal& owner) {
    return who.expired && owner.name != "*" && owner.name != who.name;
  }
  bool has_forbidden(base::LeaseId lease) const {
    const base::Principal& owner = name_of(lease.value);
    const auto is_forbidden_hold = [&](const Claim& c) {
      return c.lease == lease.value && c.token != 0 && !rules_.may(owner, Right::kUse, c.lock);
    };
    const auto is_forbidden_key = [&](const auto& key) {
      return key.second.lease == lease && !rules_.may(owner, Right::kUse, key.first);
    };
    return std::ranges::any_of(claims_, is_forbidden_hold) ||
           std::ranges::any_of(keys_, is_forbidden_key);
  }
  const ModelPolicies& policies() const { return policies_; }

  // What a copy of this operation would be told now; empty: it would act.
  std::string told_again(base::ClientId id, uint64_t number) const {
    const auto client = clients_.find(id.value);
    if (client == clients_.end()) return "";
    if (is_settled(client->second, number)) return "error cancelled";
    const auto known = client->second.ops.find(number);
    return known == client->second.ops.end() ? "" : known->second;
  }

  // Does it hold or wait for anything? What awaits being taken up is nobody's.
  bool has_claim(base::LeaseId lease, base::HolderId holder) const {
    return std::any_of(claims_.begin(), claims_.end(), [&](const Claim& c) {
      return c.lease == lease.value && c.holder == holder.value && c.agent != kNobody;
    });
  }
  std::vector<base::Token> tokens_of(base::LeaseId lease, base::AgentId agent) const {
    std::vector<base::Token> tokens;
    for (const Claim& c : claims_) {
      const bool its = c.lease == lease.value && c.agent == agent.value;
      if (its && c.token != 0) tokens.push_back(base::Token{c.token});
    }
    return tokens;
  }
  bool has_lease(base::LeaseId lease) const {
    return leases_.contains(lease.value) && leases_.at(lease.value).ended == 0;
  }
  // No new hold: one that an adopted lease had already, or in another mode.
  bool goes_on(base::Token token) const { return going_on_.contains(token.value); }
  bool is_held(const std::string& lock, base::Token token) const {
    return std::any_of(claims_.begin(), claims_.end(), [&](const Claim& c) {
      return c.token != 0 && c.token == token.value && c.lock == lock;
    });
  }

  // Who holds and waits, without copies of texts.
  struct ClaimView {
    const std::string& lock;
    uint64_t lease, holder, token;
    base::Mode mode;
    uint64_t permits;
    std::string_view value;
    const std::vector<uint32_t>& permit_numbers;
  };
  template <class Visit>
  void visit_claims(Visit visit) const {
    for (const Claim& c : claims_) {
      // Permits have no modes, and say shared.
      const auto mode = c.kind == base::LockKind::kSemaphore ? base::Mode::kShared : c.mode;
      const std::string_view value = c.token == 0 ? std::string_view() : c.value;
      visit(
          ClaimView{c.lock, c.lease, c.holder, c.token, mode, c.permits, value, c.permit_numbers});
    }
  }
  // Of a lock only what a delay makes of it.
  template <class Visit>
  void visit_delays(Visit visit) const {
    for (const auto& [name, delay] : delays_) {
      uint64_t permits = 0;
      std::vector<uint32_t> numbers;
      for (const Claim& lost : delay.lost) {
        permits += lost.permits;
        numbers.insert(numbers.end(), lost.permit_numbers.begin(), lost.permit_numbers.end());
      }
      std::ranges::sort(numbers);
      visit(base::LockRow{.name = name,
                          .delay_until_ms = delay.until,
                          .delay_permits = permits,
                          .delay_permit_numbers = std::move(numbers)});
    }
  }
  std::vector<base::ForcedHoldRow> forced_holds() const {
    std::vector<base::ForcedHoldRow> rows;
    for (const auto& [token, forced] : forced_) {
      rows.push_back({.token = {token},
                      .lock = forced.hold.lock,
                      .lease = {forced.hold.lease},
                      .permits = static_cast<uint32_t>(forced.hold.permits),
                      .until_ms = forced.until,
                      .delay_until_ms = forced.delay_until,
                      .permit_numbers = forced.hold.permit_numbers});
    }
    return rows;
  }
  const std::map<uint64_t, base::LeaseRow>& leases() const { return leases_; }
  // What it knows of what state.db would hold.
  base::StateRows rows() const {
    base::StateRows rows;
    rows.meta.revision = {revision_};
    visit_claims([&rows](const ClaimView& c) {
      const base::LeaseId lease{c.lease};
      const base::HolderId holder{c.holder};
      const auto permits = static_cast<uint32_t>(c.permits);
      if (c.token == 0) {
        rows.waiters.push_back(
            {.lock = c.lock, .lease = lease, .holder = holder, .mode = c.mode, .permits = permits});
      } else {
        rows.holds.push_back({.token = {c.token},
                              .lock = c.lock,
                              .lease = lease,
                              .holder = holder,
                              .mode = c.mode,
                              .permits = permits,
                              .value = std::string(c.value),
                              .permit_numbers = c.permit_numbers});
      }
    });
    visit_delays([&rows](const base::LockRow& lock) { rows.locks.push_back(lock); });
    rows.forced_holds = forced_holds();
    for (const auto& [id, lease] : leases_) rows.leases.push_back(lease);
    for (const auto& [name, key] : keys_) rows.keys.push_back(key);
    return rows;
  }
  const std::map<std::string, base::KeyRow>& keys() const { return keys_; }
  // What a key is, as of the last command; null: it isn't there.
  const base::KeyRow* key(const std::string& name) const {
    const auto found = keys_.find(name);
    return found == keys_.end() ? nullptr : &found->second;
  }
  // The newest token of those that hold this lock; none: nobody does.
  base::Token newest_token(const std::string& lock) const {
    base::Token newest;
    for (const Claim& c : claims_) {
      if (c.lock == lock) newest = std::max(newest, base::Token{c.token});
    }
    return newest;
  }

  // An acquire behind an open that has opened a lease, as if it had that lease's id. Else nothing.
  std::optional<Command> with_lease_named(const Command& command) const {
    const auto* acquire = std::get_if<Acquire>(&command.body);
    if (acquire == nullptr || acquire->opened_by == 0) return std::nullopt;
    const auto client = clients_.find(command.op.client.value);
    if (client == clients_.end()) return std::nullopt;
    const auto open = client->second.ops.find(acquire->opened_by);
    if (open == client->second.ops.end() || !open->second.starts_with("lease "))
      return std::nullopt;
    Command named = command;
    std::get<Acquire>(named.body).opened_by = 0;
    std::get<Acquire>(named.body).lease = {
        std::stoull(open->second.substr(open->second.find(' ')))};
    return named;
  }

 protected:
  using EventType = base::EventType;
  using Right = base::Right;
  static constexpr const char* kExhausted = "error resourceExhausted";
  static constexpr uint64_t kNobody = UINT64_MAX;  // the agent of holds that await being taken up

  struct ClientState {
    uint64_t ttl = 0, last_use = 0, lowest = 1;
    std::set<uint64_t> acked;
    std::map<uint64_t, std::string> ops;
    base::Principal by;  // of its last command
  };

  // The state changes. Returns the revision of that.
  uint64_t note(EventType type, const std::string& name = "", uint64_t lease = 0,
                uint64_t token = 0, const std::string& value = "") {
    events.push_back({++revision_, type, name, lease, token, value});
    return revision_;
  }
  void note(EventType type, const Claim& claim, const std::string& value = "") {
    note(type, claim.lock, claim.lease, claim.token, value);
    events.back().permit_numbers = claim.permit_numbers;
  }

  static bool is_settled(const ClientState& client, uint64_t number) {
    return number < client.lowest || client.acked.contains(number);
  }
  void reply(const OpId& op, const std::string& text) {
    replies.push_back(reply_text(op.client, op.number, text));
  }

  // A client that is heard of, or whose lease or wait ends; noted in steps.
  void use(uint64_t id) {
    const auto client = clients_.find(id);
    if (client == clients_.end()) return;
    if (now_ - client->second.last_use > client->second.ttl / 64) client->second.last_use = now_;
  }

  const base::Principal& name_of(uint64_t lease) const { return leases_.at(lease).owner->proven; }

  // -- quotas -------------------------------------------------------------------------------------
  std::string user_of(uint64_t lease) const {
    return lease == 0 ? "" : counted_as(*leases_.at(lease).owner);
  }
  std::string counted_as(const base::Owner& owner) const {
    return rules_.enabled ? owner.proven.name : owner.user;
  }
  bool exceeds_leases(const std::string& user) const {
    std::vector<Share> present;
    for (const auto& [id, lease] : leases_) present.push_back({"", user_of(id)});
    return exceeds(policies_, &base::QuotaLimits::leases, present, {{"", user}});
  }
  bool exceeds_claims(const std::vector<Claim>& wanted, bool waiting) const {
    if (policies_.empty()) return false;  // to count for nothing, at every command
    std::vector<Share> claims, waiters, more;
    for (const Claim& c : claims_) {
      claims.push_back({c.lock, user_of(c.lease)});
      if (c.token == 0) waiters.push_back(claims.back());
    }
    for (const Claim& c : wanted) more.push_back({c.lock, user_of(c.lease)});
    return exceeds(policies_, &base::QuotaLimits::locks, claims, more) ||
           (waiting && exceeds(policies_, &base::QuotaLimits::waiters, waiters, more));
  }
  bool exceeds_bytes(const std::vector<TxnOp>& ops) const {
    const auto share = [this](const std::string& name, const std::string& value,
                              base::LeaseId lease, int sign) {
      const auto bytes = static_cast<int64_t>(name.size() + value.size());
      return Share{name, user_of(lease.value), sign * bytes};
    };
    std::vector<Share> present, more;
    for (const auto& [name, row] : keys_) present.push_back(share(name, row.value, row.lease, 1));
    for (const TxnOp& op : ops) {
      if (op.kind == TxnOp::Kind::kGet) continue;
      const base::KeyRow* row = op.sequential ? nullptr : key(op.key);
      if (row != nullptr) more.push_back(share(op.key, row->value, row->lease, -1));
      if (op.kind != TxnOp::Kind::kPut) continue;
      more.push_back(share(op.sequential ? op.key + "0123456789" : op.key, op.value, op.lease, 1));
    }
    return exceeds(policies_, &base::QuotaLimits::bytes, present, more);
  }

  uint64_t revision_ = 0, now_ = 0;
  std::map<std::string, base::KeyRow> keys_;
  std::map<std::string, uint64_t> sequences_;  // the last number under each prefix
  base::Ballot leader_;
  uint64_t config_version_ = 1;
  std::map<uint64_t, ClientState> clients_;
  std::map<uint64_t, base::LeaseRow> leases_;
  std::set<uint64_t> going_on_;  // tokens
  ModelRules rules_;
  uint64_t rights_changed_at_ = 0;
};

}  // namespace holdfast::locks
