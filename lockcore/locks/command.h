// The commands of the replicated state machine, as plain structs. CONTRIBUTING.md tells how to add
// one. Each has these members, and leaving one out is a compile error:
//
//   kTraits   its feature level, sender, effect and the right that it needs (command_traits.h)
//   check()   what is wrong with it, as far as that needs no state
//   bytes()   a bound on the size of its texts and lists in the log
//
// A field that came with a later level than its command needs more:
//
//   level()                       the command can't do without the field
//   extras_level(), leave_out()   an older cell ignores the field; of several, the newest goes
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "lockcore/base/ballot.h"
#include "lockcore/base/feature_level.h"
#include "lockcore/base/ids.h"
#include "lockcore/base/principal.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/base/value.h"
#include "lockcore/locks/answer.h"
#include "lockcore/locks/command_traits.h"
#include "lockcore/locks/validate.h"

namespace holdfast::locks {

using base::FeatureLevel;
using base::kBoundedWorkLevel;
using base::kFirstLevel;
using base::kRulesLevel;

// Which operation of which client this is (G7). Client 0 is the cell itself.
struct OpId {
  base::ClientId client;
  uint64_t number = 0;             // from 1, never reused by this client
  uint64_t lowest_unanswered = 0;  // everything below was answered: its record may go
  std::vector<uint64_t> answered;  // answered numbers above that, not yet told in another command
};

// -- clients --------------------------------------------------------------------------------------

struct RegisterClient {
  uint64_t ttl_ms = 0;  // 0: the default
  // The id that the leader of this ballot has given out. In another ballot nothing happens (P13).
  base::ClientId ticket = {};
  base::Ballot decided = {};

  static constexpr Traits kTraits{"register", kFirstLevel, Sender::kNewClient, Effect::kGivesBack,
                                  Needs::kOwnCheck};
  Refusal check() const;
  size_t bytes() const { return 32; }
  FeatureLevel level() const { return ticket ? base::kShortWayLevel : kFirstLevel; }
};

// The client will send nothing more: its record may go. Late copies then meet an unknown client.
struct ForgetClient {
  static constexpr Traits kTraits{"forget", kFirstLevel, Sender::kClient, Effect::kGivesBack,
                                  Needs::kNothing};
  Refusal check() const { return std::nullopt; }
  size_t bytes() const { return 0; }
};

// Settles an acquire or a convert of the same client. If the target waits or was never seen, it is
// cancelled. If it was granted, nothing changes and the answer is the grant.
struct CancelWait {
  uint64_t target = 0;

  static constexpr Traits kTraits{"cancelWait", kFirstLevel, Sender::kClient, Effect::kGivesBack,
                                  Needs::kNothing};
  Refusal check() const { return std::nullopt; }  // validate_body() compares the two numbers
  size_t bytes() const { return 0; }
};

// -- leases ---------------------------------------------------------------------------------------

struct OpenLease {
  uint64_t ttl_ms = 0;  // 0: the default
  uint64_t lock_delay_ms = 0;
  std::string secret;  // kSecretBytes random bytes, from the client or the leader's driver
  base::Owner owner;
  bool drop_on_disconnect = false;
  base::LeaseId caller = {};  // this and the next one as in LeaseRow
  uint64_t min_hold_ms = 0;

  static constexpr Traits kTraits{"openLease", kFirstLevel, Sender::kClient, Effect::kAdds,
                                  Needs::kOwnCheck};
  Refusal check() const;
  size_t bytes() const;
  FeatureLevel level() const;
  FeatureLevel extras_level() const { return caller ? kBoundedWorkLevel : kFirstLevel; }
  void leave_out() { caller = {}; }
};

// A client takes over a living lease with all its holds. The lease's waits end. The client may
// count on the lease only after it has renewed it.
struct AdoptLease {
  base::LeaseId lease;
  std::string secret;
  base::Owner owner;

  static constexpr Traits kTraits{"adoptLease", base::kAdoptionLevel, Sender::kClient,
                                  Effect::kChanges, Needs::kOwnCheck};
  Refusal check() const {
    return first_of(validate_lease(lease), validate_secret(secret), validate_owner(owner));
  }
  size_t bytes() const;
};

// Gives the caller's proven name to a lease that was opened without one. Nothing else changes.
struct ClaimLease {
  base::LeaseId lease;
  std::string secret;

  static constexpr Traits kTraits{"claimLease", kRulesLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kOwnCheck};
  Refusal check() const { return first_of(validate_lease(lease), validate_secret(secret)); }
  size_t bytes() const { return text_bytes(secret); }
};

// Only the lease's own client may send it. A shorter TTL counts at once, so the client must have
// shortened its own deadline before. A longer one counts from the next renewal.
struct SetLeaseTtl {
  base::LeaseId lease;
  uint64_t ttl_ms = 0;

  static constexpr Traits kTraits{"setLeaseTtl", kRulesLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kNothing};
  Refusal check() const {
    return first_of(validate_lease(lease), validate_ttl("lease's TTL", ttl_ms));
  }
  size_t bytes() const { return 0; }
};

struct CloseLease {
  base::LeaseId lease;
  std::string note;  // for the history: why, and who did it, if that isn't its owner

  static constexpr Traits kTraits{"closeLease", kFirstLevel, Sender::kClient, Effect::kGivesBack,
                                  Needs::kNothing};
  Refusal check() const {
    return first_of(validate_text("note", note, 2 * base::kMaxReasonBytes), validate_lease(lease));
  }
  size_t bytes() const { return note.empty() ? 0 : 16 + text_bytes(note); }
  FeatureLevel extras_level() const { return note.empty() ? kFirstLevel : kBoundedWorkLevel; }
  void leave_out() { note.clear(); }
};

// -- locks ----------------------------------------------------------------------------------------

struct LockRequest {
  std::string name;
  base::Mode mode = base::Mode::kExclusive;
  uint32_t permits = 1;
  uint32_t capacity = 0;  // of a semaphore; 0: not one
  base::LockKind kind = base::LockKind::kLock;

  Refusal check() const;
  bool operator==(const LockRequest&) const = default;
};

// All of the locks or none. While it waits it is queued for all and holds none of them.
struct Acquire {
  base::LeaseId lease;
  base::HolderId holder;
  base::AgentId agent;
  std::vector<LockRequest> locks;
  bool wait = true;  // false: wouldBlock instead of a place in the queue
  std::string reason;
  std::string value;  // what the holder says of itself from its grant on (see SetHoldValue)
  // The client ends the hold after this time, and the cell only shows it. The cell can't end it:
  // a client that waited doesn't know when its grant was made, and might believe in it for longer.
  uint64_t max_hold_ms = 0;
  // Instead of `lease`: the number of this client's OpenLease. So the two can share a slot.
  uint64_t opened_by = 0;

  static constexpr Traits kTraits{"acquire", kFirstLevel, Sender::kClient, Effect::kAdds,
                                  Needs::kOwnCheck};
  Refusal check() const;
  size_t bytes() const;
  FeatureLevel level() const { return opened_by != 0 ? base::kShortWayLevel : kFirstLevel; }
  FeatureLevel extras_level() const { return max_hold_ms == 0 ? kFirstLevel : kRulesLevel; }
  void leave_out() { max_hold_ms = 0; }
};

struct Release {
  base::LeaseId lease;
  std::string lock;
  base::Token token;
  // Its max_hold_ms is over. The holder may still be writing, so this counts as a loss.
  bool overdue = false;
  std::string note = {};  // for the history: how the work under the lock has ended

  static constexpr Traits kTraits{"release", kFirstLevel, Sender::kClient, Effect::kGivesBack,
                                  Needs::kOwnCheck};
  Refusal check() const {
    return first_of(validate_hold(lease, token, lock),
                    validate_text("note", note, base::kMaxReasonBytes));
  }
  size_t bytes() const { return text_bytes(lock) + (note.empty() ? 0 : text_bytes(note)); }
  FeatureLevel extras_level() const {
    if (!note.empty()) return base::kEndNotesLevel;
    return overdue ? kRulesLevel : kFirstLevel;
  }
  void leave_out() {
    if (note.empty()) overdue = false;
    note.clear();
  }
};

// Gives a hold another mode. A downgrade happens at once and keeps the token. An upgrade waits,
// ahead of all waiters, until no other hold is in the way, and gets a new token.
struct Convert {
  base::LeaseId lease;
  std::string lock;
  base::Token token;
  base::Mode mode = base::Mode::kExclusive;
  base::AgentId agent;
  bool wait = true;

  static constexpr Traits kTraits{"convert", kFirstLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kUseOfLock};
  Refusal check() const { return validate_hold(lease, token, lock); }
  size_t bytes() const { return 16 + text_bytes(lock); }
};

// What a holder says of itself: an election's leader proclaims.
struct SetHoldValue {
  base::LeaseId lease;
  std::string lock;
  base::Token token;
  std::string value;

  static constexpr Traits kTraits{"setHoldValue", kFirstLevel, Sender::kClient, Effect::kAdds,
                                  Needs::kUseOfLock};
  Refusal check() const {
    return first_of(validate_hold(lease, token, lock), validate_value(value));
  }
  size_t bytes() const { return 8 + text_bytes(lock) + text_bytes(value); }
};

// -- keys -----------------------------------------------------------------------------------------

enum class Relation : uint8_t {  // wire values
  kEqual = 0,
  kNotEqual = 1,
  kLess = 2,
  kGreater = 3,
};

// What a key must be like. A key that isn't there has version, revision and create 0, and no value:
// compares of its value hold in no relation.
struct Compare {
  enum class Target : uint8_t { kValue, kVersion, kRevision, kCreate, kHolds };
  std::string key;  // of kHolds: a lock
  Target target = Target::kVersion;
  Relation relation = Relation::kEqual;
  uint64_t number = 0;  // of kHolds: the token that holds it (kEqual), or doesn't (kNotEqual)
  std::string value;    // of kValue
};

struct TxnOp {
  enum class Kind : uint8_t { kGet, kPut, kDelete };
  Kind kind = Kind::kGet;
  std::string key;
  // The rest is of kPut.
  std::string value;
  base::LeaseId lease;      // the key is deleted when it ends; none: it stays
  bool sequential = false;  // a number of kSequenceDigits is appended to the key
};

// If all compares hold, `then` is done, else `orelse`; all at once.
struct Txn {
  std::vector<Compare> compare;
  std::vector<TxnOp> then;
  std::vector<TxnOp> orelse;

  static constexpr Traits kTraits{"txn", kFirstLevel, Sender::kClient, Effect::kAdds,
                                  Needs::kOwnCheck};
  Refusal check() const;
  size_t bytes() const;
};

// -- what administrators do -----------------------------------------------------------------------

// Ends the hold that has this token, whoever holds it. The history notes who did it, and why.
struct ForceRelease {
  std::string lock;
  base::Token token;
  std::string reason;
  std::string by;
  bool now = false;  // don't wait for the holder to stop; implied below kForcedWaitLevel

  static constexpr Traits kTraits{"forceRelease", kFirstLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kAdminOfLock};
  Refusal check() const;
  size_t bytes() const { return 24 + text_bytes(lock) + text_bytes(reason) + text_bytes(by); }
};

// Begins, changes or ends a drain or a quota.
struct SetPolicy {
  base::PolicyKey key;
  bool end = false;
  base::QuotaLimits limits;
  std::string reason;
  std::string by;

  static constexpr Traits kTraits{"setPolicy", kFirstLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kOwnCheck};
  Refusal check() const;
  size_t bytes() const { return 96 + text_bytes(key.name) + text_bytes(reason) + text_bytes(by); }
};

// From now on the semaphore has this capacity, whatever number its clients give. Holders stay.
struct SetCapacity {
  std::string lock;
  uint32_t capacity = 0;  // 0: the clients' number counts again
  std::string reason;
  std::string by;

  static constexpr Traits kTraits{"setCapacity", kRulesLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kAdminOfLock};
  Refusal check() const {
    return first_of(validate_name(lock), validate_reason(reason), validate_reason(by));
  }
  size_t bytes() const { return text_bytes(lock) + text_bytes(reason) + text_bytes(by); }
};

// Sets or removes a rule of access. The waits that the rules forbid afterwards end (A8).
struct SetRule {
  base::RuleKey key;
  base::Right right = base::Right::kNone;
  bool remove = false;

  static constexpr Traits kTraits{"setRule", kRulesLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kOwnCheck};
  Refusal check() const { return validate_rule(key); }
  size_t bytes() const { return text_bytes(key.prefix) + text_bytes(key.who); }
  FeatureLevel level() const { return base::level_of(key); }
};

struct EnableRules {
  bool enable = true;

  static constexpr Traits kTraits{"enableRules", kRulesLevel, Sender::kClient, Effect::kChanges,
                                  Needs::kAdminOfCell};
  Refusal check() const { return std::nullopt; }
  size_t bytes() const { return 0; }
};

// -- what the leader does by itself ---------------------------------------------------------------

inline constexpr Traits kOfTheCell{"internal", kFirstLevel, Sender::kCell, Effect::kChanges,
                                   Needs::kNothing};

struct NewLeader {
  base::Ballot ballot;

  static constexpr Traits kTraits = kOfTheCell;
  Refusal check() const { return validate_decision(ballot); }
  size_t bytes() const { return 0; }
};

// It does nothing in another ballot than `decided` (P13).
struct ExpireLeases {
  base::Ballot decided;
  std::vector<base::LeaseId> leases;

  static constexpr Traits kTraits = kOfTheCell;
  Refusal check() const;
  size_t bytes() const { return leases.size() * 8; }
};

// Notes how much is left of leases that go unrenewed, so that changes of leaders don't keep them
// alive for ever (L5). It does nothing in another ballot than `decided` (P13).
struct CheckpointLeases {
  struct Remainder {
    base::LeaseId lease;
    uint64_t left_ms = 0;
  };
  base::Ballot decided;
  std::vector<Remainder> leases;

  static constexpr Traits kTraits = kOfTheCell;
  Refusal check() const;
  size_t bytes() const { return 32 + leases.size() * 16; }
};

// Moves cell time on when nothing else does, so that a lock-delay ends. The time is that of its
// batch, which no leader can have ahead of the clocks; so nothing depends on `decided`.
struct AdvanceTime {
  base::Ballot decided;

  static constexpr Traits kTraits = kOfTheCell;
  Refusal check() const { return validate_decision(decided); }
  size_t bytes() const { return 0; }
};

// The membership as it is to be. It does nothing unless its version is the next one: a change that
// was decided under another configuration is void (P9).
struct Reconfigure {
  base::Config config;  // without the cell's id
  std::string note;     // what it changes, in words

  static constexpr Traits kTraits = kOfTheCell;
  Refusal check() const;
  size_t bytes() const;
};

// -- all of them ----------------------------------------------------------------------------------

struct Body : std::variant<RegisterClient, ForgetClient, OpenLease, CloseLease, ExpireLeases,
                           Acquire, CancelWait, Release, NewLeader, Convert, SetHoldValue,
                           ForceRelease, AdvanceTime, Reconfigure, Txn, CheckpointLeases, SetPolicy,
                           AdoptLease, SetLeaseTtl, ClaimLease, SetCapacity, SetRule, EnableRules> {
  HF_DECLARE_VALUE(Body);
};

struct Command {
  OpId op;
  Body body;
  base::Principal by = {};  // the node that took the call has proven it; nobody below kRulesLevel
  // A8: an acquire that was sent before its lease's renewal was confirmed. It is only for the
  // leader that takes the call: the log doesn't have it, so apply() must not read it.
  bool is_early = false;
};

// The value of one slot. Times are the proposing leader's.
struct Batch {
  uint64_t cell_time_ms = 0;
  uint64_t wall_ms = 0;
  std::vector<Command> commands;
  // Every node records its state after this slot by itself, so that they can be compared. Nothing
  // else depends on it.
  bool compare = false;
  // By whose rules it is applied: the cell's level when it was sealed. Levels 1 and 2 have the
  // same.
  base::FeatureLevel level = base::kFirstLevel;
};

// The schema version written into every batch; a node that meets a newer one, or a command that it
// doesn't know, must stop (M2).
constexpr uint16_t kBatchVersion = 1;

// The only command of a batch that has just one, if it is a Reconfigure; else null.
const Reconfigure* as_reconfigure(const Batch& batch);
bool has_reconfigure(const Batch& batch);

const Traits& traits_of(const Body& body);
// The lowest feature level at which a cell can carry out the command, if need be without its
// extras.
FeatureLevel required_level(const Body& body);
// The lowest level at which the log may have the command as it is.
FeatureLevel level_of(const Command& command);
// Removes the fields that a cell of this level doesn't know and the command can do without.
void leave_out_extras(Command& command, FeatureLevel level);

std::string encode_batch(const Batch& batch);
// nullopt: not a batch of this version, or of a level above this one; `why` says what is wrong.
std::optional<Batch> decode_batch(std::string_view bytes, std::string& why,
                                  FeatureLevel level = base::kFeatureLevel);

// A bound on the bytes that a command takes in a batch, cheap to compute.
size_t command_bytes(const Command& command);
size_t principal_bytes(const base::Principal& principal);

// Checks all that needs no state. The leader refuses a command with it before proposing, and
// apply() checks again, since a log may hold anything.
Refusal validate(const Command& command);
// Its two halves. A wrong number or sender leaves no trace. A wrong body is an answer, and is
// recorded like any other.
Refusal validate_op(const Command& command);
Refusal validate_body(const Command& command);

}  // namespace holdfast::locks
