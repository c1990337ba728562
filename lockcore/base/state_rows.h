// The rows of state.db: what locks/ hands to store/, and gets back at start (S6).
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "lockcore/base/ballot.h"
#include "lockcore/base/config.h"
#include "lockcore/base/ids.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/principal.h"
#include "lockcore/base/rare_text.h"

namespace holdfast::base {

// Who stands behind a lease, as it said itself; shown wherever a holder is shown.
struct Owner {
  std::string host;
  uint64_t pid = 0;
  std::string boot_id;
  std::string program;
  std::string user;
  std::string reason;
  std::string version;         // of the client library
  uint64_t started_at_ms = 0;  // wall time of the process's start, unix ms
  Principal proven = {};       // the one field that the cell fills in, from feature level 4 on

  bool operator==(const Owner&) const = default;
};

// For tables of owners. Takes every field in: owners are what clients say of themselves, and one
// that finds a field which isn't would make every look-up walk through all that it sent.
uint64_t hash_of(const Owner& owner);

enum class Mode : uint8_t {  // wire values; the six classic modes of the VMS lock manager
  kNull = 0,
  kConcurrentRead = 1,
  kConcurrentWrite = 2,
  kShared = 3,  // protected read
  kProtectedWrite = 4,
  kExclusive = 5,
};

// What a name stands for while it lives. Of one name there is one kind at a time.
enum class LockKind : uint8_t {  // wire values
  kLock = 0,
  kSemaphore = 1,  // counts permits instead of comparing modes
  kElection = 2,   // an exclusive lock whose holder leads, and says something of itself
};

struct MetaRow {
  Slot applied;
  Revision revision;
  uint64_t cell_time_ms = 0;
  uint64_t wall_ms = 0;          // of the last applied batch; for people
  ConfigVersion config_version;  // 0: as founded
  Ballot leader;                 // ballot of the last applied NewLeader (P13)
  uint64_t event_digest = 0;     // chained over all events ever; part of the digest
  // Sequential names under a prefix that has no SequenceRow begin above this.
  uint64_t sequence_floor = 0;
  bool rules_enabled = false;
  // Each refusal in the history moves this cell time on. While it is too far ahead, none is noted.
  uint64_t refusals_noted_until_ms = 0;
  // The log has reached feature level 5. Batch::level can't say that: a NewLeader's batch has none,
  // and may yet end a lock-delay and grant permits.
  bool has_level_5 = false;

  bool operator==(const MetaRow&) const = default;
};

// Whoever knows a lease's secret may adopt it. Its bytes lie in the row itself: every lease has
// one.
class Secret {
 public:
  Secret() = default;
  explicit Secret(std::string_view bytes) { bytes.copy(bytes_.data(), bytes_.size()); }
  operator std::string_view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  std::array<char, kSecretBytes> bytes_{};
};

struct LeaseRow {
  LeaseId id;
  ClientId client;
  uint64_t ttl_ms = 0;
  uint64_t lock_delay_ms = 0;
  Secret secret;
  std::shared_ptr<const Owner> owner;
  uint64_t opened_wall_ms = 0;
  // What was left of it at its last checkpoint: all that a new leader gives it. 0: none was made
  // since it was opened or renewed.
  uint64_t left_ms = 0;
  // The number of the operation by which `client` adopted it; 0: it never was adopted. Operations
  // of other clients, and of its own from before that, find no such lease.
  uint64_t adopted = 0;
  bool drop_on_disconnect = false;  // ends soon after the connection that renews it
  // It has ended in this way, and stays until its last hold and key have gone. 0: it lives.
  static constexpr uint8_t kClosed = 1, kExpired = 2;
  uint8_t ended = 0;
  uint32_t losses = 0;      // holds that an admin or another client than its own has ended
  LeaseId caller = {};      // the script of that lease waits for this one's; 0: none
  uint64_t ttl_number = 0;  // the operation by which `client` last changed the TTL; 0: none
  // If the lease ends, its holds stay until this long after its last grant: until the cell time
  // `kept_until_ms`.
  uint64_t min_hold_ms = 0;
  uint64_t kept_until_ms = 0;
  RareText end_note = {};  // of its close, for the events of the holds that are left
};

// A lock exists while it has holders or waiters, or stays closed after the loss of a holder.
struct LockRow {
  std::string name;
  Revision revision;      // of its last change
  uint32_t capacity = 0;  // permits of a semaphore; 0: not one
  LockKind kind = LockKind::kLock;
  // A lock-delay: until that cell time it is as if its lost holders were still there. 0: none.
  uint64_t delay_until_ms = 0;
  uint32_t delay_blocks = 0;   // modes that can't be granted: one bit each, by value
  uint64_t delay_permits = 0;  // of a semaphore: how many are missing
  // More waiters were due than one batch grants. Later batches serve the rest. Feature level 3.
  bool backlog = false;
  // An administrator has changed its capacity, so more permits may be held than it has now.
  bool capacity_set = false;
  std::vector<uint32_t> delay_permit_numbers = {};  // of the lost holds, ascending
};

struct HoldRow {
  Token token;  // unique: the key
  std::string lock;
  LeaseId lease;
  HolderId holder;
  AgentId agent;
  Mode mode = Mode::kExclusive;
  uint32_t permits = 1;
  uint64_t acquired_wall_ms = 0;
  uint64_t acquired_cell_ms = 0;
  uint64_t number = 0;  // the client's number of the acquire, or of the last upgrade
  std::string reason;
  std::string value;         // what its holder says of itself: an election's leader
  uint64_t max_hold_ms = 0;  // its client gives it back after so long; 0: no limit
  std::vector<uint32_t> permit_numbers = {};  // of a semaphore, ascending (M4)
};

// A hold that was released by force, and blocks others because its holder may still be working.
struct ForcedHoldRow {
  Token token;  // unique: the key
  std::string lock;
  LeaseId lease;
  Mode mode = Mode::kExclusive;
  uint32_t permits = 1;
  uint64_t until_ms = 0;        // the cell time at which the wait ends at the latest
  uint64_t delay_until_ms = 0;  // the end of its lock-delay, which runs meanwhile; 0: none
  std::vector<uint32_t> permit_numbers = {};
};

struct WaiterRow {
  Revision queued;  // unique: the key, and the order
  std::string lock;
  LeaseId lease;
  HolderId holder;
  AgentId agent;
  Mode mode = Mode::kExclusive;
  uint32_t permits = 1;
  uint64_t since_wall_ms = 0;
  uint64_t since_cell_ms = 0;
  ClientId client;
  // This operation's record is pending (G7). The rows of one operation are one request for
  // several locks, in the order in which it named them.
  uint64_t number = 0;
  std::string reason;
  Token converts;     // the hold whose mode it is to change; none: a new hold
  std::string value;  // what its holder will say of itself
  uint64_t max_hold_ms = 0;
};

struct ClientRow {
  ClientId id;
  uint64_t lowest_unanswered = 1;
  std::vector<std::pair<uint64_t, uint64_t>> acked;  // closed ranges above lowest_unanswered
  uint64_t last_use_cell_ms = 0;
  uint64_t ttl_ms = 0;
  Principal proven = {};  // of its last command
};

struct AnswerKey {
  ClientId client;
  uint64_t number = 0;

  auto operator<=>(const AnswerKey&) const = default;
};

struct AnswerRow {
  AnswerKey key;
  std::string answer;  // a serialized base Answer message
};

struct KeyRow {
  std::string key;
  std::string value;
  Revision create;
  Revision revision;     // of its last change; unique
  uint64_t version = 0;  // changes since it came to be, that one included
  LeaseId lease;         // it goes when this one ends; none: it stays

  bool operator==(const KeyRow&) const = default;
};

// The last number given to a sequential name under this prefix.
struct SequenceRow {
  std::string prefix;
  uint64_t last = 0;
  Revision revision;  // of that use; unique
};

enum class PolicyKind : uint8_t {  // wire values
  kDrain = 0,
  kPrefixQuota = 1,
  kOwnerQuota = 2,
  kCapacity = 3,  // of the semaphore of that name; the number is in QuotaLimits::locks
};

struct PolicyKey {
  PolicyKind kind = PolicyKind::kDrain;
  std::string name;  // a prefix, or an owner's user

  auto operator<=>(const PolicyKey&) const = default;
};

// Of a quota; 0: no limit.
struct QuotaLimits {
  uint64_t leases = 0;
  uint64_t locks = 0;  // held or waited for
  uint64_t waiters = 0;
  uint64_t bytes = 0;  // of keys and their values

  bool operator==(const QuotaLimits&) const = default;
};

// A drain, quota or capacity that an administrator has set.
struct PolicyRow {
  PolicyKey key;
  QuotaLimits limits;
  std::string reason;
  std::string by;
  uint64_t since_wall_ms = 0;
};

// Each right includes those before it.
enum class Right : uint8_t {  // wire values
  kNone = 0,
  kRead = 1,
  kUse = 2,
  kAdmin = 3,
};

struct RuleKey {
  std::string prefix;
  std::string who;  // a name, a group, a certificate, or kAnybody

  auto operator<=>(const RuleKey&) const = default;
};

// Releases below feature level 5 refuse a rule for these.
inline FeatureLevel level_of(const RuleKey& key) {
  const bool is_new = key.who == kAnyCertificate || is_alternative_name(key.who);
  return is_new ? kPermitNumbersLevel : kRulesLevel;
}

// A rule of access.
struct RuleRow {
  RuleKey key;
  Right right = Right::kNone;
  std::string by;  // the proven name that set it
  uint64_t since_wall_ms = 0;
};

enum class EventType : uint8_t {
  kGrant = 0,
  kRelease = 1,
  kExpire = 2,
  kForce = 3,
  kQueue = 4,
  kCancel = 5,
  kConvert = 6,
  kDelay = 7,
  kValue = 8,
  kPut = 9,
  kDelete = 10,
  kLeaseOpen = 11,
  kLeaseClose = 12,
  kLeaseExpire = 13,
  kDeadlock = 14,
  kMember = 15,  // a membership change
  kPolicy = 16,  // also a change of the rules, and a refusal by them
};
constexpr EventType kLastEventType = EventType::kPolicy;

// One change, told to people and watchers. Its revision is unique: every event takes one.
struct EventRow {
  Revision revision;
  EventType type = EventType::kGrant;
  std::string name;  // lock or key; empty for leases
  Token token;
  LeaseId lease;
  std::shared_ptr<const Owner> owner;  // of the lease; may be null
  const char* cause = "";              // static string: "released", "expired", "closed", ...
  uint64_t at_wall_ms = 0;
  uint64_t at_cell_ms = 0;
  Mode mode = Mode::kNull;  // of a hold or wait
  uint32_t permits = 0;
  uint64_t waited_ms = 0;  // a grant, conversion or cancel: in the queue, by cell time
  uint64_t held_ms = 0;    // a hold's end: how long it lasted, by cell time
  std::string note;        // in people's words: what for, or why it was forced and by whom
  std::string value;       // of a put; what the holder says of itself
  std::vector<uint32_t> permit_numbers = {};  // of a hold
  // A lease was closed by another client than its own. Only for the audit log of the node that
  // applies the close: it is neither stored nor in the digest.
  bool is_by_other = false;
};
using EventRows = std::deque<EventRow>;  // grows without moving what is there

template <class Row, class Key>
struct Changes {
  std::vector<Row> put;    // insert or replace
  std::vector<Key> erase;  // may name rows that never reached the disk
};

// All that changed since the last one, together with the slot through which it is true.
// One transaction of state.db.
struct StateWrite {
  MetaRow meta;
  Changes<LeaseRow, LeaseId> leases;
  Changes<LockRow, std::string> locks;
  Changes<HoldRow, Token> holds;
  Changes<WaiterRow, Revision> waiters;
  Changes<ClientRow, ClientId> clients;
  Changes<AnswerRow, AnswerKey> answers;
  std::optional<Config> config;  // replaces all members, if it changed
  Changes<KeyRow, std::string> keys;
  Changes<SequenceRow, std::string> sequences;
  Changes<PolicyRow, PolicyKey> policies;
  std::shared_ptr<const EventRows> events;  // ascending; null: none
  Changes<RuleRow, RuleKey> rules = {};
  Changes<ForcedHoldRow, Token> forced_holds = {};
  CellId cell = {};  // whose record this is, for its backups (kinship.h); 0: unchanged
};

// Everything in state.db but the events.
struct StateRows {
  MetaRow meta;
  std::vector<LeaseRow> leases;
  std::vector<LockRow> locks;
  std::vector<HoldRow> holds;
  std::vector<WaiterRow> waiters;
  std::vector<ClientRow> clients;
  std::vector<AnswerRow> answers;
  Config config;  // version 0: as founded (log.db has the record); the cell's id is in log.db alone
  std::vector<KeyRow> keys;
  std::vector<SequenceRow> sequences;
  std::vector<PolicyRow> policies;
  std::vector<RuleRow> rules = {};
  std::vector<ForcedHoldRow> forced_holds = {};
};

// The same piece by piece, in that order, for a reader that must not hold all of it in memory. The
// number of a table's rows comes before them. The rules and the forced holds are left out if there
// are none, because files of lower feature levels may lack their tables.
using StatePiece =
    std::variant<uint64_t, const MetaRow*, const LeaseRow*, const LockRow*, const HoldRow*,
                 const WaiterRow*, const ClientRow*, const AnswerRow*, const Config*, const KeyRow*,
                 const SequenceRow*, const PolicyRow*, const RuleRow*, const ForcedHoldRow*>;

// "grant", "lease-open" and so on, as users see them.
const char* event_type_name(EventType type);
// "exclusive", "shared", "protected-write", ... as users see them.
const char* mode_name(Mode mode);
// "lock", "semaphore", "election"
const char* kind_name(LockKind kind);
// "drain", "prefix-quota", "owner-quota", "capacity"
const char* policy_name(PolicyKind kind);
// "none", "read", "use", "admin"
const char* right_name(Right right);

}  // namespace holdfast::base
