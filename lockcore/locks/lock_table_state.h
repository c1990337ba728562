// What LockTable is made of, for the files that implement it. Nobody else includes this.
#pragma once

#include <optional>
#include <variant>
#include <vector>

#include "lockcore/locks/claim_table.h"
#include "lockcore/locks/dedup.h"
#include "lockcore/locks/event_log.h"
#include "lockcore/locks/key_table.h"
#include "lockcore/locks/lease_table.h"
#include "lockcore/locks/lock_table.h"
#include "lockcore/locks/policy_table.h"
#include "lockcore/locks/rule_table.h"

namespace holdfast::locks {

struct LockTable::State {
  TableLimits limits;
  base::MetaRow meta;
  base::Config config;  // version == meta.config_version; 0: as founded, and nothing else is known
  bool config_changed = false;  // since it was taken
  PolicyTable policies;         // counts what is in the other tables
  LeaseTable leases{policies};
  ClaimTable claims{policies};
  KeyTable keys{policies};
  ClientTable clients;
  RuleTable rules;
  EventLog events;
  // Of the batch at hand: its rules, how many more holds and keys of ended leases may go in it, and
  // how many more waiters may be granted.
  base::FeatureLevel level = base::kFirstLevel;
  size_t ends_left = 0, grants_left = 0;
  base::Slot taken;  // meta.applied at the last take_changes()

  // -- commands (lock_table.cc) ------------------------------------------------------------------
  void apply(const Command& command, Applied& out);
  // Those whose time has come, as the batch at hand says what time it is.
  void end_delays(Applied& out);
  // Migrates the state when the log first shows feature level 5.
  void reach_level(base::FeatureLevel reached);

  // -- rights (access.cc) ------------------------------------------------------------------------
  Rights rights_of(const base::Principal& who) const;
  Refusal refuse_stranger(const Client& client, const base::Principal& by) const;
  Refusal refuse_caller(const Command& command) const;
  Refusal refuse_expired_stranger(const Command& command) const;
  Refusal refuse_more_time(const Lease& lease) const;  // it has what its name may not use

  // The lease, for its client and, until it is adopted, for strangers who know its id; null for all
  // others, to whom it has ended.
  Lease* lease_for(const OpId& op, base::LeaseId id);

  // -- the record (lock_table_rows.cc) -----------------------------------------------------------
  // Fills an empty state. Returns what contradicts what.
  std::optional<std::string> load(base::StateRows rows);
  base::StateRows rows() const;

  // -- invariants.cc -----------------------------------------------------------------------------
  // What is wrong with this state by the rules of locking; nullopt: nothing.
  std::optional<std::string> contradiction() const;
  // Aborts if counts and indexes don't agree with what they count and index.
  void check_indexes() const;
  void check_forced_holds() const;
  void check_key_indexes() const;
  void check_quotas() const;

 private:
  // One for each command. nullopt: the answer comes later, or nobody waits for one.
  std::optional<Answer> execute(const OpId& op, const RegisterClient& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const ForgetClient& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const CancelWait& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const OpenLease& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const AdoptLease& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const ClaimLease& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const SetLeaseTtl& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const CloseLease& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const Acquire& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const Release& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const Convert& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const SetHoldValue& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const Txn& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const ForceRelease& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const SetPolicy& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const SetCapacity& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const SetRule& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const EnableRules& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const NewLeader& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const ExpireLeases& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const CheckpointLeases& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const AdvanceTime& body, Applied& out);
  std::optional<Answer> execute(const OpId& op, const Reconfigure& body, Applied& out);

  // -- lock_table.cc -----------------------------------------------------------------------------
  std::optional<Answer> check_and_execute(const Command& command, Applied& out);
  void apply_unnumbered(const Command& command, Applied& out);
  void apply_behind_open(Client& client, Command command, Applied& out);
  void apply_new(Client& client, const Command& command, Applied& out);
  Refusal refuse_answer(const Client& client) const;
  // The caller of the numbered command at hand.
  const base::Principal& principal_of(const OpId& op) const {
    return clients.find(op.client)->row.proven;
  }

  base::Revision advance();
  // The owner of an event that no lease stands behind.
  static std::shared_ptr<const base::Owner> event_owner(const base::Principal& by);
  // Tells what came about. The caller may add to the event before it makes the next one.
  base::EventRow& log_event(base::EventType type, base::Revision revision, const Lease& lease,
                            const char* cause);
  base::EventRow& log_event(base::EventType type, base::Revision revision, const Claim& claim,
                            const char* cause);
  // An act of an administrator, or a refusal. It takes the next revision.
  void log_policy(const base::Principal& by, const std::string& name, const char* cause,
                  std::string note);
  // For the history of a hold or lease that the caller ends: the event's owner is the holder.
  std::string with_proven_name(const std::string& note) const;
  static bool mimics_proof(const std::string& note) { return note.contains("[proven"); }

  // -- access.cc ---------------------------------------------------------------------------------
  void note_refusal(const base::Principal& who, const base::Error& refusal);

  // -- rule_commands.cc --------------------------------------------------------------------------
  // Ends the waits that the rules forbid, and marks the holds and keys.
  void enforce_rules(const std::string& prefix, Applied& out);
  void enforce_rules(Lease& lease, Applied& out);
  bool end_if_forbidden(Claim& wait, Applied& out);
  void mark_forbidden(Claim& hold);
  void mark_forbidden(Key& key);
  bool has_lost_min_hold(const Lease& lease) const;
  void end_forbidden_min_holds();

  // -- lease_commands.cc -------------------------------------------------------------------------
  void set_owner(Lease& lease, base::Owner owner, const base::Principal& proven, Applied& out);
  void note_grant(Lease& lease);
  void end_leases(const std::vector<Lease*>& ending, base::EventType type, const std::string& note,
                  Applied& out, bool is_by_other = false);
  // Ends holds and keys of an ended lease, as many as this batch may. True: the lease is gone.
  bool clear_lease(Lease& lease, bool expired, const std::string& note);
  void clear_ended_leases(Applied& out);

  // -- forced_release.cc -------------------------------------------------------------------------
  Answer force_again(const base::ForcedHoldRow& forced, bool now, const std::string& note);
  // If the release names a forced hold of its lease, ends the wait and returns the error.
  Refusal release_forced(const Release& body);
  void end_forced_waits_of(const Lease& lease);
  void end_due_forced_waits();
  void end_forced_wait(const base::ForcedHoldRow& forced);

  // -- txn.cc ------------------------------------------------------------------------------------
  bool holds(const Compare& compare) const;
  struct BranchSize;
  std::optional<base::Error> refuse_branch(const OpId& op, const std::vector<TxnOp>& ops);
  // Who sent a transaction. Its events name the owner of each key's lease if there is no KeyWriter.
  struct KeyWriter {
    const std::shared_ptr<const base::Owner>& owner;  // null: unauthenticated
    base::Token token;
  };
  std::optional<KeyWriter> writer_of(const OpId& op, const Txn& body);
  OpResult carry_out(const TxnOp& op, const std::optional<KeyWriter>& writer);
  base::KeyRow put_key(const TxnOp& op, const std::optional<KeyWriter>& writer);
  void delete_key(const Key& key, const char* cause, const std::optional<KeyWriter>& writer = {});
  void log_key_event(base::EventType type, const Key& key, base::Revision revision,
                     const char* cause, const std::optional<KeyWriter>& writer);

  // -- policy.cc ---------------------------------------------------------------------------------
  Refusal refuse_policy(const base::PolicyKey& key, bool end) const;
  void resize(LockRef lock, uint32_t capacity, Applied& out);
  void count_owner_quotas();
  void mark_drained(const std::string& prefix);
  base::QuotaLimits use_of(const base::PolicyRow& quota) const;

  // -- lock_commands.cc --------------------------------------------------------------------------
  // The request with the capacities that administrators have set; monostate: it needs no change.
  std::variant<std::monostate, Acquire, base::Error> with_set_capacities(const Acquire& body) const;
  std::optional<Answer> acquire(Lease& lease, const OpId& op, const Acquire& body);
  // What speaks against an acquire, whether it waits or not; and against waiting.
  std::optional<base::Error> refuse_acquire(const Lease& lease, const Acquire& body);
  std::optional<base::Error> refuse_claims(const Lease& lease, size_t count) const;  // so many more
  std::optional<base::Error> refuse_waiter(std::string_view name) const;
  std::optional<base::Error> refuse_quota(const Lease& lease, const Acquire& body,
                                          bool waiting) const;
  std::optional<base::Error> refuse_deadlock(Claim& waiter);
  base::Error refused_for(const std::vector<const Claim*>& cycle, const Lease& lease);
  const LockRequest* first_busy(const Acquire& body);
  LockRef lock_for(const LockRequest& request);
  // Of an adopted lease: gives the holder what the lease has held since before. nullopt: nothing.
  std::optional<Answer> take_up(Lease& lease, const OpId& op, const Acquire& body);
  Claim make_claim(LockRef lock, Lease& lease, const Acquire& body,
                   const LockRequest& request) const;
  Granted grant_at_once(Lease& lease, const OpId& op, const Acquire& body);
  std::optional<Answer> queue_up(Lease& lease, const OpId& op, const Acquire& body,
                                 const LockRequest& busy);

  void number_all_permits();

  Claim* find_hold(base::LeaseId lease, const std::string& lock, base::Token token);  // null: none
  base::Error refuse_not_held(base::LeaseId lease, const std::string& lock, base::Token token);
  base::Revision proclaim(Claim& hold, const std::string& value);
  std::optional<Answer> queue_conversion(Claim& hold, const OpId& op, const Convert& body);
  base::Token downgrade(Claim& hold, base::Mode mode);
  base::Token upgrade(Claim& hold, base::Mode mode, uint64_t number, const char* cause,
                      uint64_t waited_ms);

  // The request that this waiter belongs to, in all its locks.
  void grant_waiter(Claim& waiter, Applied& out);
  void grant_request(Claim& first, Granted& granted);
  // Its conversion, if one waits, has ended. With a `wait_ms`, it becomes a forced hold.
  void end_hold(Claim& hold, base::EventType type, const char* cause, const std::string& note = {},
                uint64_t wait_ms = 0);
  // How long it has been held, or has waited, by cell time.
  uint64_t age_ms(const Claim& claim) const { return meta.cell_time_ms - claim.since_cell_ms; }
  void end_conversion_of(Claim& hold, const char* cause, const std::string& why, Applied& out);
  base::Error refuse_busy(const LockRequest& request);
  // The request that this waiter belongs to, in all its locks. `answer` goes to the pending
  // operation; null: its number needs none any more.
  void end_wait(Claim& waiter, const char* cause, const Answer* answer, Applied& out);
  void count_loss(const Claim& hold);
  // Ends a wait whose client wants no answer to be kept.
  void give_up(Claim& waiter, const char* cause, const char* why, Applied& out);

  // A lock lost a holder or a waiter: serve_touched() will see who is next.
  void touch(LockRef lock, base::Revision revision);
  void serve_touched(Applied& out);
  // As many waiters as this batch may grant; then the lock has a backlog.
  void serve(LockRef lock, bool first_is_free, Applied& out);
  void serve_backlogs(Applied& out);

  const base::Principal* caller_ = nullptr;  // of the command at hand; null between commands
  std::vector<LockRef> touched_;             // empty between commands
  std::vector<Claim*> given_up_;             // empty between commands
};

}  // namespace holdfast::locks
