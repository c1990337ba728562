// Holdfast's C++ client: fenced, TTL-bound locks from a Holdfast cell.
//
//   auto ledger = holdfast::Cell::connect({.endpoints = {"host:7420"}}).lock("billing/ledger");
//   if (auto grant = ledger.acquire(5s)) write(data, grant->token());
//
// Thread-safety: every object may be used from several threads at once. Cell, Session, Lock and
// Grant are handles: copies of Cell, Session and Lock share one object; a Grant is move-only and
// releases its lock when it goes. Callbacks run on the cell's own thread: they must not block nor
// throw. They may call the *_async functions of this header and drop handles; a call that waits
// fails there with invalid_argument. An empty callback is ignored. No destructor waits for a
// callback: one that the thread has begun may outlast it, so let callbacks own what they use. An
// _async function reports also if its handle is gone by then. Cell::close() waits for the thread.
//
// After fork() the child has none of the parent's connections. Its copies of the handles hold
// nothing, throw `forked`, and may be dropped. The child connects anew.
//
// Errors are holdfast::Error with a code(). Durations of 0 in acquire() mean "try". Deadlines are
// readings of CLOCK_BOOTTIME, which goes on while the machine sleeps. NTP may slow that clock down,
// so they come up to 11 % of the remaining time early; held() and remaining() are exact.
//
// What a deadline promises: before it, the hold is certainly this client's, as long as
// clock rates are within 1 %. Past it, the library says that it is lost, or with `ride_out`
// suspended, with or without a network. Nothing closes the gap between checking and acting: give
// the token to what you write to.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include <holdfast/access.h>
#include <holdfast/keys.h>
#include <holdfast/results.h>
#include <holdfast/spare.h>
#include <holdfast/tls.h>

#if defined(__GNUC__)
#define HOLDFAST_API __attribute__((visibility("default")))
#else
#define HOLDFAST_API
#endif

namespace holdfast {

using std::chrono::nanoseconds;

enum class Code {
  internal,
  invalid_argument,
  lease_not_found,
  not_held,
  would_block,
  timeout,
  cancelled,
  deadlock,
  lock_delay,
  conflict,
  compacted,
  not_leader,
  unavailable,
  resource_exhausted,
  permission_denied,
  unauthenticated,
  unsupported,
  // Told apart on the client only; both are "lost" to the caller.
  lease_lost,    // the session's lease ended, or its local deadline passed
  lock_lost,     // a grant was lost: with its lease, at its max_hold, or by a forced release
  already_held,  // this Lock object, in this thread, holds it already
  fenced,        // a Fence has seen a newer holder
  forked,        // used in a child process after fork()
};

// The name that RPC, JSON and the documentation use: "leaseNotFound" and so on.
HOLDFAST_API std::string_view code_name(Code code);

class HOLDFAST_API Error : public std::runtime_error {
 public:
  Error(Code code, const std::string& message,
        std::vector<std::pair<std::string, std::string>> detail = {});
  Error(const Error& other);
  Error(Error&&) = default;
  Error& operator=(const Error& other);
  Error& operator=(Error&&) = default;
  Code code() const noexcept { return code_; }
  // Machine-readable facts: which limit, which leader, which lock.
  const std::vector<std::pair<std::string, std::string>>& detail() const noexcept {
    return detail_;
  }

 private:
  Code code_;
  std::vector<std::pair<std::string, std::string>> detail_;
};

// The severity of a log record. See Cell::on_log().
enum class LogLevel {
  debug,    // connection attempts and retries
  info,     // leader changes, recoveries, and losses that reach an on_lost callback
  warning,  // overdue renewals, suspensions, and all other losses
};

// A reading of CLOCK_BOOTTIME, early enough however NTP slews that clock until then.
struct Deadline {
  nanoseconds boottime{0};

  HOLDFAST_API static Deadline now();
  HOLDFAST_API nanoseconds remaining() const;  // never negative
  // The same moment on the wall clock, for people and environment variables; unix ms.
  HOLDFAST_API int64_t unix_ms() const;
#if __cplusplus >= 202002L
  auto operator<=>(const Deadline&) const = default;
#endif
};

// The six modes of the VMS lock manager, weakest first. Which of them go together:
//   null              with all
//   concurrent_read   with all but exclusive
//   concurrent_write  with null, concurrent_read and concurrent_write
//   shared            with null, concurrent_read and shared (also called protected read)
//   protected_write   with null and concurrent_read
//   exclusive         with null
enum class Mode {
  null = 0,
  concurrent_read = 1,
  concurrent_write = 2,
  shared = 3,
  protected_write = 4,
  exclusive = 5,
};
// "exclusive", "protected-write" and so on.
HOLDFAST_API std::string_view mode_name(Mode mode);
// May two of these be held beside each other?
HOLDFAST_API bool go_together(Mode one, Mode other);
// Also of "protected-read", which is shared. nullopt: there is no such mode.
HOLDFAST_API std::optional<Mode> mode_named(std::string_view name);

// What the results of results.h gained after their layout was fixed.
HOLDFAST_API Proven proven_of(const Owner& owner);
// As Grant::permit_numbers().
HOLDFAST_API std::vector<uint32_t> permit_numbers_of(const Holder& holder);
// The permit numbers of the hold that the event is about; empty if that is no semaphore's.
HOLDFAST_API std::vector<uint32_t> permit_numbers_of(const Event& event);
HOLDFAST_API Protection protection_of(const NodeStatus& node);
// Names the nodes whose timers don't fit this node's. Empty: none.
HOLDFAST_API std::string timer_trouble_of(const NodeStatus& node);
// "cert:" and the fingerprint of the node's certificate, as a ban takes it. Empty: it has none.
HOLDFAST_API std::string certificate_of(const NodeStatus& node);
// What is wrong with the cell and its nodes, the gravest first.
HOLDFAST_API std::vector<Finding> findings_of(const CellStatus& status);

HOLDFAST_API std::string_view right_name(Right right);  // "none", "read", "use", "admin"

struct EventsQuery {
  std::string name = {};    // of the lock or key
  bool exact = false;       // false: all that begin with it; "" then means all, leases too
  uint64_t after = 0;       // events above this revision; 0: from the oldest that is kept
  milliseconds max_age{0};  // not those that are older, by wall time; 0: all
  uint32_t limit = 0;       // at most so many of one page; 0: the cell's own limit
  Spare<> spare = {};
};

struct CellOptions {
  // HOST:PORT or unix:PATH; one node that can be reached is enough. Empty: see locate().
  // With the item cell:ID no other cell is used; locate() puts it last. "cell ID" and cell=ID
  // mean the same.
  std::vector<std::string> endpoints = {};
  milliseconds request_timeout{5000};  // of every request but a waiting acquire
  std::string program = {};            // shown as the owner's program; empty: this process's name
  alignas(8) TlsOptions tls = {};      // what is left empty: see locate()
  alignas(8) bool key_may_be_readable = false;  // use a key file that everybody may read
  Spare<4> spare = {};
};
// locate() and Cell::connect() call the handler, on the caller's thread, for each setting that is
// valid but probably a mistake. Without a handler they print the warning on stderr.
HOLDFAST_API void set_warning_handler(CellOptions& options,
                                      std::function<void(const std::string& message)> handler);

// Where Cell::connect() looks for the cell, and with which files.
struct Location {
  std::vector<std::string> endpoints = {};
  TlsOptions tls = {};
  std::string source = {};  // of the endpoints, for people: a variable, a file, "the caller"
  alignas(8) bool key_may_be_readable = false;
  Spare<7> spare = {};
};
// The first place that names endpoints wins: the options, HOLDFAST_ENDPOINTS,
// $XDG_CONFIG_HOME/holdfast/client.toml, /etc/holdfast/client.toml, this machine's socket,
// 127.0.0.1:7420. Each TLS file comes from the options, else from HOLDFAST_CACERT, HOLDFAST_CERT or
// HOLDFAST_KEY, else from a client.toml that was read on that way. invalid_argument: a bad file.
HOLDFAST_API Location locate(const CellOptions& options = {});
// The unix socket of this machine's node, whatever files and variables say.
HOLDFAST_API std::string local_endpoint();

inline constexpr milliseconds kDefaultTtl{10000};
inline constexpr milliseconds kLongestRideOut = std::chrono::hours(7 * 24);
struct SessionOptions {
  milliseconds ttl{kDefaultTtl};  // 500 ms to 24 h
  milliseconds lock_delay{0};     // how long its locks stay closed when it expires; up to 60 s
  std::string reason = {};        // shown wherever the holder is shown
  // Frees the locks of a crashed program quickly: the lease ends 1.5 s after its connection closes,
  // unless it is renewed over another one by then. The library then counts on only 1.5 s after each
  // renewal, and renews twice a second. If the leader changes too, the lease lasts its full ttl.
  bool drop_on_disconnect = false;
  // Give both to adopt a living lease instead of opening one. A restarted program does this with
  // the Session::lease() and secret() that it wrote down. The lease keeps its options and its
  // holds; its waits end. Acquire a held lock alone and in the held mode to take the hold over,
  // with a new token. The former owner loses the lease, and open_session() waits until that one
  // can't count on it any more: at most one ttl. permission_denied: the secret is wrong.
  std::string lease = {};
  std::string secret = {};
  // Called whenever deadline() changes, with its new value.
  std::function<void(Deadline)> on_renewed = {};
  // Called when a renewal is overdue, with the time left. The next on_renewed means "safe again".
  std::function<void(nanoseconds left)> on_jeopardy = {};
  // The lease is lost: everything held under it is. Called once.
  std::function<void(const Error& why)> on_lost = {};
  // The lease of the job that started this program and waits for its end. The cell then finds
  // deadlocks through both, between their waits as Agent::script(). It needs feature level 3.
  std::string caller = {};
  // When the session ends, its locks stay held until this long after its last grant. A release()
  // frees a lock at once all the same. It needs feature level 4.
  alignas(8) milliseconds hold_at_least{0};
  // The library doesn't renew: call Session::renew() within each ttl. So a program whose main loop
  // hangs loses its lease.
  alignas(8) bool renew_by_hand = false;
  // Past its deadline the session is suspended for up to so long, and not lost: nothing is held,
  // waits keep their places, and renewals go on. It resumes if the cell says that the lease stands.
  // A release waits for that outcome. At most kLongestRideOut.
  alignas(8) milliseconds ride_out{0};
  Spare<5> spare = {};
};

struct LockOptions {
  Mode mode = Mode::exclusive;
  std::string reason = {};
  // A semaphore, if not 0: so many permits are there, and `permits` of them are wanted. All who ask
  // for one name must agree on its capacity as long as it is held or waited for.
  uint32_t capacity = 0;
  uint32_t permits = 1;
  // An election, if true: its one holder leads, and says so with `value`. All who ask for one name
  // must agree on that, too.
  bool election = false;
  std::string value = {};  // what the holder says of itself from its grant on, up to 64 KiB
  // So long after its grant the hold is lost, and the library gives it back; 0: no limit. It frees
  // the lock of a thread that died or hangs while its session lives on.
  alignas(8) milliseconds max_hold{0};
  // The hold is lost at its max_hold, but stays until release(): for a program that first has to
  // stop a writer.
  alignas(8) bool release_by_hand = false;
  Spare<6> spare = {};
};

// Who leads, and what it says of itself.
struct Leader {
  std::string value;
  uint64_t token = 0;  // the term: greater than those of all leaders before
  Owner owner;
};

// One of several locks that are acquired together.
struct LockWish {
  std::string name = {};
  LockOptions options = {};
};

// Whoever waits. It is the calling thread by default, and a new agent in the callback forms. An
// agent that would wait for a hold of its own, in the same session, is refused with `deadlock`.
// A grant belongs to the agent that acquired it, until Grant::hand_over().
struct Agent {
  uint64_t id = 0;

  HOLDFAST_API static Agent this_thread();
  HOLDFAST_API static Agent create();  // one that is no thread, such as a task
  // A script or a job as a whole. It is the same agent in every process that uses one lease.
  HOLDFAST_API static Agent script();
#if __cplusplus >= 202002L
  auto operator<=>(const Agent&) const = default;
#endif
};

// How an _async function reports, on the cell's thread: exactly one of value and error is set. If
// the cell is closed already, it reports before it returns.
template <class T>
using Callback = std::function<void(std::optional<T> value, const Error* error)>;
using Finished = std::function<void(const Error* error)>;  // null: it went well

struct OpenedLease {
  std::string id;
  std::string secret;  // hex
  milliseconds ttl{0};
  Deadline deadline;
};

class Session;
class Lock;
class Grant;
class GrantFuture;
class PendingAcquire;
class Watch;
class Observer;
class KeyObserver;

// A std::optional of grants that can be tested only after it is stored, because a temporary would
// release its locks before `work()` runs in `if (lock.try_acquire()) work();`. It adds no data, so
// the binary interface is that of std::optional.
template <class T>
class AcquireResult : public std::optional<T> {
 public:
  using std::optional<T>::optional;
  AcquireResult() = default;
  AcquireResult(std::optional<T>&& result) noexcept : std::optional<T>(std::move(result)) {}

  explicit operator bool() const& noexcept { return this->has_value(); }
  explicit operator bool() const&& = delete;  // store the result, or its lock is released at once
  friend bool operator==(const AcquireResult&&, std::nullopt_t) = delete;
  friend bool operator!=(const AcquireResult&&, std::nullopt_t) = delete;
  friend bool operator==(std::nullopt_t, const AcquireResult&&) = delete;
  friend bool operator!=(std::nullopt_t, const AcquireResult&&) = delete;
};

namespace detail {
struct CellState;
struct SessionState;
struct LockState;
struct GrantState;
struct Wait;
struct WatchState;
struct ObserverState;
struct KeyObserverState;
}  // namespace detail

// A connection to a cell: finds and follows the leader, reconnects, retries what is safe. One
// thread and one client identity per Cell; make one and share it.
class HOLDFAST_API Cell {
 public:
  // Doesn't wait for the cell: the first request does. invalid_argument: a malformed endpoint, or
  // a file that can't be used. Requests fail with `unauthenticated` if TLS is refused.
  static Cell connect(CellOptions options = {});

  // Locks for the life of a program. The cell opens a session for each `ttl` at the first acquire,
  // and a new one after a loss. A lost grant stays lost; a wait queues again. See docs/clients.md.
  Lock lock(std::string_view name, LockOptions options = {}, milliseconds ttl = kDefaultTtl);
  Lock shared_lock(std::string_view name, std::string reason = {}, milliseconds ttl = kDefaultTtl);
  Lock semaphore(std::string_view name, uint32_t capacity, uint32_t permits = 1,
                 std::string reason = {}, milliseconds ttl = kDefaultTtl);

  // Opens a lease and renews it on the cell's thread until the session is closed or lost.
  Session open_session(SessionOptions options = {});
  void open_session_async(SessionOptions options, Callback<Session> done);
  // The same, and asks for these locks in the same commit, which saves two round trips. `done` gets
  // them by calling Session::acquire_all_async() with the same wishes and agent; `waits`: with a
  // timeout other than 0. If it doesn't, they are given back, unless it detaches the session.
  void open_session_for_async(SessionOptions options, const std::vector<LockWish>& wishes,
                              bool waits, Agent agent, Callback<Session> done);
  // The same with the timeout of that acquire; nullopt: none. A leader that commits slowly gets so
  // long to open the session, if request_timeout is shorter.
  void open_session_for_async(SessionOptions options, const std::vector<LockWish>& wishes,
                              Agent agent, std::optional<nanoseconds> timeout,
                              Callback<Session> done);
  // Renews all sessions now, in one call; of more than 10 000, the next 10 000 in turn. A lost
  // session reports that through its own callbacks.
  void renew_async(Finished done);

  // As whom the cell takes this client's calls. Any node answers.
  Identity whoami();
  void whoami_async(Callback<Identity> done);

  // -- what is there (linearizable) --------------------------------------------------------------
  LockInfo describe(std::string_view name);                          // a lock's holders and waiters
  std::vector<LockInfo> locks(std::string_view prefix = "");         // held or waited for
  std::vector<LockInfo> waited_locks(std::string_view prefix = "");  // only locks with waiters
  LeaseInfo lease(std::string_view id);                              // lease_not_found
  std::vector<LeaseInfo> leases();
  // A backup of the cell's whole state: the bytes of a database, piece by piece, from the leader's
  // record. If another node leads meanwhile it begins anew, with the offset 0.
  void read_snapshot(const std::function<void(const SnapshotPiece&)>& take);
  // Call this once that backup is safely stored. It resets holdfast_last_backup_age_seconds.
  void confirm_backup();
  // Lets every node digest its record as of one slot, which is returned: once status() shows it as
  // a node's digest_slot, the digest is there. Nodes of one cell have equal ones.
  uint64_t compare_nodes();
  // The same as status(), and every node begins to look at every page and row of its databases.
  CellStatus status_and_verify();
  CellStatus status();  // asks every member; one that doesn't answer has the role "unreachable"
  bool verify(std::string_view name, uint64_t token);  // that token holds the lock now
  void describe_async(std::string_view name, Callback<LockInfo> done);
  void verify_async(std::string_view name, uint64_t token, Callback<bool> done);
  void locks_async(std::string_view prefix, Callback<std::vector<LockInfo>> done);
  void leases_async(Callback<std::vector<LeaseInfo>> done);
  void status_async(Callback<CellStatus> done);

  // -- for operators ------------------------------------------------------------------------------
  // The leader hands over to this voter (0: to the one that is furthest); who leads then.
  uint64_t transfer_leader(uint64_t to = 0);
  // One change of the membership each. They say how things are to be, so repeating one is harmless;
  // what would harm the cell is refused with `conflict`, and the reason.
  Membership add_member(uint64_t id, std::string_view address);  // as a learner
  Membership promote_member(uint64_t id);                        // a learner that has caught up
  Membership remove_member(uint64_t id);                         // its id is never used again
  Membership update_member(uint64_t id, std::string_view address);
  // Ends an upgrade: the cell uses the highest feature level that all its nodes know. Before that,
  // what needs it is `unsupported`, and nodes may go back to the older version; after it they
  // can't.
  Membership raise_level();

  // -- what happened ------------------------------------------------------------------------------
  // The events of every lock and key whose name begins with `prefix` (exact: is it), each once and
  // in order, over reconnections and changes of leaders. From `from_revision` on, inclusive;
  // nullopt: from now on. unavailable: no leader was there to say what now is.
  Watch watch(std::string_view prefix, std::optional<uint64_t> from_revision = std::nullopt,
              bool exact = false);
  // The same with a callback, on the cell's thread, for each event; `on_end` is called once if the
  // watch ends by itself. The watch that it returns has nothing for next(), and ends when it goes.
  Watch watch_each(std::string_view prefix, std::function<void(const Event&)> on_event,
                   std::optional<uint64_t> from_revision = std::nullopt, bool exact = false,
                   std::function<void(const Error& why)> on_end = {});
  void watch_async(std::string_view prefix, std::optional<uint64_t> from_revision, bool exact,
                   Callback<Watch> done);
  // Who leads: the holder of an election (Session::election). nullopt: nobody, or the name is held
  // as a lock or a semaphore.
  std::optional<Leader> leader(std::string_view name);
  void leader_async(std::string_view name, Callback<std::optional<Leader>> done);
  Observer observe(std::string_view name);
  void observe_async(std::string_view name, Callback<Observer> done);
  // One page of the history, linearizable. compacted (detail "oldest"): it doesn't reach back so
  // far.
  EventsPage events(const EventsQuery& query);
  void events_async(const EventsQuery& query, Callback<EventsPage> done);
  // All of it, page by page, as of when it is called.
  std::vector<Event> history(EventsQuery query);
  void history_async(EventsQuery query, Callback<std::vector<Event>> done);
  // The same, event by event; returns the last revision that it covered. If `query` asks for all
  // and the cell prunes events before they are read, `on_gap` is called once for each gap.
  uint64_t read_history(EventsQuery query, const std::function<void(const Event&)>& take,
                        const std::function<void()>& on_gap = {});
  // One SELECT over a node's record: tables lease, lock, hold, waiter, key, event and others. The
  // rows are as current as the leader's. With `stale`, a node without a leader responds too.
  SqlRows sql(std::string_view query);
  SqlRows sql(std::string_view query, ReadOptions options);
  // Why one would wait for this lock, or why this lease waits: who is in the way, and who is in
  // their way. lease_not_found.
  Why why(std::string_view name);
  void why_async(std::string_view name, Callback<Why> done);
  Why why_lease(std::string_view id);

  // -- for those who keep leases themselves: nobody renews them -----------------------------------
  OpenedLease open_lease(milliseconds ttl, std::string reason = {});
  Deadline renew_lease(std::string_view id);  // lease_not_found
  // lease_not_found. The history names who closed it, and why.
  void close_lease(std::string_view id);
  void close_lease(std::string_view id, std::string_view reason);
  // Waits at most `timeout` (0: try; nullopt: for ever). nullopt: surely not acquired, now or
  // later.
  struct RawGrant {
    uint64_t token = 0;
    Deadline deadline;  // as known: of the last open or renewal made through this Cell, else zero
  };
  std::optional<RawGrant> acquire(std::string_view lease, std::string_view lock,
                                  LockOptions options, std::optional<milliseconds> timeout);
  // As this agent instead of the calling thread.
  std::optional<RawGrant> acquire(std::string_view lease, std::string_view lock,
                                  LockOptions options, std::optional<milliseconds> timeout,
                                  Agent agent);
  // The same, and the result also has the numbers that Grant::permit_numbers() describes.
  struct NumberedGrant {
    uint64_t token = 0;
    Deadline deadline;
    std::vector<uint32_t> permit_numbers;
    Spare<> spare = {};
  };
  std::optional<NumberedGrant> acquire_numbered(std::string_view lease, std::string_view lock,
                                                LockOptions options,
                                                std::optional<milliseconds> timeout,
                                                Agent agent = Agent::this_thread());
  // Ends the hold that acquire() gave, and waits for the answer. not_held: that token doesn't hold
  // the lock under that lease. lease_not_found: the lease has ended, and its holds with it.
  void release(std::string_view lease, std::string_view lock, uint64_t token);

  // -- small keys ---------------------------------------------------------------------------------
  // Keys have names like locks, and values up to 64 KiB. Reads are linearizable unless `stale` is
  // asked for; `as_of`, if given, is told how old the answer is. A list shows one moment.
  std::optional<KeyValue> get(std::string_view key, ReadOptions options = {},
                              AsOf* as_of = nullptr);
  std::vector<KeyValue> keys(std::string_view prefix = "", ReadOptions options = {},
                             AsOf* as_of = nullptr);  // ascending
  // Doesn't contact the cell: the observer's first next() does.
  KeyObserver observe_keys(std::string_view prefix);
  // The key as it is now. Errors: conflict (its guard didn't hold), lease_not_found,
  // resource_exhausted.
  KeyValue put(std::string_view key, std::string value, PutOptions options = {});
  bool remove(std::string_view key);  // it was there
  // Up to 128 compares and operations. If all compares hold, `then` is done, else `orelse`, all at
  // once. Each key of a list is named once. Results are in the order of the list that was done.
  TxnResult txn(std::vector<Compare> compare, std::vector<TxnOp> then,
                std::vector<TxnOp> orelse = {});
  // What a read reports, and how old that is.
  template <class T>
  struct Dated {
    T value;
    AsOf as_of;
  };
  void get_async(std::string_view key, ReadOptions options,
                 Callback<Dated<std::optional<KeyValue>>> done);
  void keys_async(std::string_view prefix, ReadOptions options,
                  Callback<Dated<std::vector<KeyValue>>> done);
  void put_async(std::string_view key, std::string value, PutOptions options,
                 Callback<KeyValue> done);
  void remove_async(std::string_view key, Callback<bool> done);
  void txn_async(std::vector<Compare> compare, std::vector<TxnOp> then, std::vector<TxnOp> orelse,
                 Callback<TxnResult> done);

  // -- what admins allow --------------------------------------------------------------------------
  // The cell grants nothing under the prefix from now on, not even an upgrade. A try fails, and a
  // wait goes on until the drain ends. Existing holds stay.
  // Waiters are shown the reason.
  void drain(std::string_view prefix, std::string reason);
  bool undrain(std::string_view prefix);  // false: there was no such drain
  std::vector<Drain> drains();
  // Limits the locks and keys under a prefix, or those of a user's leases. A request beyond the
  // quota gets resource_exhausted; existing locks and keys stay.
  void set_quota(bool of_owner, std::string_view name, QuotaLimits limits, std::string reason);
  bool end_quota(bool of_owner, std::string_view name);  // false: there was no such quota
  std::vector<Quota> quotas();
  void drain_async(std::string_view prefix, std::string reason, Finished done);
  void undrain_async(std::string_view prefix, Callback<bool> done);
  void drains_async(Callback<std::vector<Drain>> done);
  void set_quota_async(bool of_owner, std::string_view name, QuotaLimits limits, std::string reason,
                       Finished done);
  void end_quota_async(bool of_owner, std::string_view name, Callback<bool> done);
  void quotas_async(Callback<std::vector<Quota>> done);

  // Sets the capacity of a semaphore, also while it is in use. Until it is reset, the number that
  // clients give is ignored. It needs feature level 4.
  void set_capacity(std::string_view name, uint32_t capacity, std::string reason);
  bool reset_capacity(std::string_view name);  // false: none was set
  std::vector<Capacity> capacities();
  void set_capacity_async(std::string_view name, uint32_t capacity, std::string reason,
                          Finished done);
  void reset_capacity_async(std::string_view name, Callback<bool> done);

  // The rules of access; see `man lockctl`. They need feature level 4.
  void set_rule(std::string_view who, std::string_view prefix, Right right);
  bool remove_rule(std::string_view who, std::string_view prefix);  // false: there was none
  // conflict: a node doesn't require TLS, or the caller would not be an administrator any more.
  void enable_rules(bool enable = true);
  Rules rules();  // those that apply to the caller, or that the caller administers

  // An admin's act: ends the hold with that token, whoever has it. It is recorded with the reason
  // and with who this process is. not_held: the token doesn't hold the lock (any more).
  // The hold keeps blocking others until its program releases it, its lease ends, or one TTL has
  // passed. `now` skips or ends that wait, so the next holder may work beside the old one.
  void force_release(std::string_view name, uint64_t token, std::string reason);
  void force_release(std::string_view name, uint64_t token, std::string reason, bool now);
  void force_release_async(std::string_view name, uint64_t token, std::string reason,
                           Finished done);
  void force_release_async(std::string_view name, uint64_t token, std::string reason, bool now,
                           Finished done);

  // Calls back with each log record of this level or a higher one. The text is one line of UTF-8,
  // and is valid only during the call. Unlike other callbacks, this one runs on a separate thread
  // and may block: records are then queued, up to 1000, and further ones are dropped and counted.
  // A second call replaces the callback. close() waits up to 250 ms for the remaining records, and
  // then discards them. A call that is under way may outlast it.
  void on_log(LogLevel level, std::function<void(LogLevel level, std::string_view text)> callback);

  // Closes every session and ends the thread. Also done when the last handle goes.
  void close();

 private:
  friend class Session;
  friend class Lock;
  explicit Cell(std::shared_ptr<detail::CellState> state);
  std::shared_ptr<detail::CellState> state_;
};

// Events as they come. Copies share one stream. Usable from several threads; each event goes to one
// of them. At most a few thousand events wait here for a slow reader, the others stay at the cell.
// No callback begins once the last copy is destroyed.
class HOLDFAST_API Watch {
 public:
  // The next event; waits at most `timeout`. nullopt: none came in time, or the watch is closed.
  // compacted: the reader fell so far behind that the history doesn't reach back to it, or the cell
  // was restored or replaced; detail "oldest" is the first revision from which a watch can start.
  // Any error ends the watch.
  std::optional<Event> next(std::optional<nanoseconds> timeout = std::nullopt);
  // For event loops: calls `ready` once, as soon as next() has an event or the watch is over. The
  // call comes on any thread, perhaps before this returns, and must not block.
  void when_ready(std::function<void()> ready);
  bool closed() const;
  // Through this revision next() has told everything: where to go on with another watch.
  uint64_t revision() const;
  void close();  // wakes who waits in next(); twice is fine

 private:
  friend class Cell;
  explicit Watch(std::shared_ptr<detail::WatchState> state);
  std::shared_ptr<detail::WatchState> state_;
};

// The leaders of an election, one after the other, the present one first. Copies share one stream.
class HOLDFAST_API Observer {
 public:
  struct Term {
    std::optional<Leader> leader;  // nullopt: a vacancy
  };
  // The next change: another leader, another value of the same one, or a vacancy. nullopt: none
  // came in time, or it is closed. Errors as of Watch::next(), except that after a gap in the
  // events it reads the leader again instead of failing with compacted.
  std::optional<Term> next(std::optional<nanoseconds> timeout = std::nullopt);
  // As Watch::when_ready(), once next() has returned nothing. It may return nothing again.
  void when_ready(std::function<void()> ready);
  bool closed() const;
  void close();

 private:
  friend class Cell;
  explicit Observer(std::shared_ptr<detail::ObserverState> state);
  std::shared_ptr<detail::ObserverState> state_;
};

// Follows the keys under a prefix. It may skip states, but never shows part of a transaction. It
// waits through outages, and continues in a restored cell. Copies share one stream, on which only
// one call may wait at a time. Destroying the last copy closes it.
class HOLDFAST_API KeyObserver {
 public:
  // Waits until the keys differ from those of the previous call, and returns the changes, sorted by
  // name. The first call returns all keys, even if there are none. nullopt: the observer or its
  // Cell is closed. Errors: permission_denied, unauthenticated, invalid_argument.
  std::optional<std::vector<KeyChange>> next();
  void next_async(Callback<std::vector<KeyChange>> done);  // neither value nor error: closed
  void close();                                            // idempotent

 private:
  friend class Cell;
  explicit KeyObserver(std::shared_ptr<detail::KeyObserverState> state);
  std::shared_ptr<detail::KeyObserverState> state_;
};

// One acquire or conversion that waits.
class HOLDFAST_API PendingAcquire {
 public:
  // Ends it with `cancelled`, unless it is over.
  void cancel();

 private:
  friend class Lock;
  friend class Grant;
  friend class Session;
  explicit PendingAcquire(std::shared_ptr<detail::Wait> wait);
  std::shared_ptr<detail::Wait> wait_;
};

// A lease plus the loop that renews it. Closes its lease when the last handle goes, or at close().
class HOLDFAST_API Session {
 public:
  Lock lock(std::string_view name, LockOptions options = {});
  Lock shared_lock(std::string_view name, std::string reason = {});
  Lock semaphore(std::string_view name, uint32_t capacity, uint32_t permits = 1,
                 std::string reason = {});
  // An election: acquire() campaigns, the grant leads as long as it is held, its set_value()
  // proclaims, its release() resigns. The token is the term. See Cell::leader() and observe().
  Lock election(std::string_view name, std::string value = {}, std::string reason = {});
  // All of them or none, up to 64, each named once. While it waits none is held, and it has its
  // turn in all their queues. Grants in the order of the wishes. Reasons and errors as of
  // Lock::acquire(). It takes the place of std::scoped_lock.
  [[nodiscard]] AcquireResult<std::vector<Grant>> acquire_all(
      std::vector<LockWish> wishes, std::optional<nanoseconds> timeout = std::nullopt);
  // Neither grants nor error: surely not acquired. It is ended with the session.
  using AllDone = std::function<void(std::optional<std::vector<Grant>> grants, const Error* error)>;
  PendingAcquire acquire_all_async(std::vector<LockWish> wishes, std::optional<nanoseconds> timeout,
                                   AllDone done, Agent agent = Agent::create());
  // As Cell::txn_async(), but a session's transactions run in order, and each is retried until the
  // session ends. It then fails with lease_lost, and may have been applied.
  void txn_async(std::vector<Compare> compare, std::vector<TxnOp> then, std::vector<TxnOp> orelse,
                 Callback<TxnResult> done);

  std::string lease() const;   // as lockctl takes it
  std::string secret() const;  // hex
  milliseconds ttl() const;
  bool alive() const;      // certainly alive now, by the local deadline
  bool suspended() const;  // past that deadline, and not lost yet; see SessionOptions::ride_out
  bool over() const;       // neither: lost, closed or detached
  // Why the session was lost, why its renewal is overdue, or why its close is still unconfirmed, as
  // text for people. Otherwise empty. It waits up to 200 ms for the cell's thread.
  std::string loss_cause() const;
  // The callback for each suspension, and for each return from one. It replaces an earlier one.
  void on_suspended(std::function<void()> callback);
  void on_resumed(std::function<void()> callback);
  Deadline deadline() const;
  nanoseconds remaining() const;  // how much longer it is certainly alive; 0: it isn't
  void renew();                   // now; lease_lost
  void renew_async(Finished done);
  // From now on the library renews at least this often, so that the holds outlast a longer silence.
  void renew_every(milliseconds interval);
  // Tells the library that the program stops its work this long before deadline(), so that it gives
  // up a dead connection in time. The deadline itself and the callbacks don't change.
  void set_stop_margin(milliseconds margin);
  // Changes the TTL and renews. A shorter one counts at once, also if the call fails: forget any
  // deadline() that you read before. It needs feature level 4.
  void set_ttl(milliseconds ttl);
  void set_ttl_async(milliseconds ttl, Finished done);
  // How the work has ended, in up to 1024 bytes. The history notes it at the session's later
  // releases and at its close. For the releases that needs feature level 6.
  void set_end_note(std::string note);
  void close();  // twice is fine; later use throws lease_lost
  void close_async(Finished done);
  // The same, but fails with lease_lost if the lease had already ended, as when another client has
  // closed it since the last renewal.
  void close_checked_async(Finished done);
  // Closes the lease of a lost session, which close() leaves to expire. Its locks are then free at
  // once, so first stop all work under them. Succeeds if the lease is already gone. Fails with
  // invalid_argument while the session is open.
  void close_lease_async(Finished done);
  // Stops renewing. The lease ends by its TTL, unless another program renews it by its id.
  OpenedLease detach();

 private:
  friend class Cell;
  friend class Lock;
  explicit Session(std::shared_ptr<detail::SessionState> state);
  std::shared_ptr<detail::SessionState> state_;
};

// A name to be acquired. Copies share one object; two objects of one name contend, also within one
// session. Threads may share it: each has its own place in the cell's queue, and its own grant. A
// shared lock or a semaphore admits as many of them as it would admit processes.
class HOLDFAST_API Lock {
 public:
  // Waits until granted, at most `timeout`. nullopt: surely not acquired, now or later.
  // Errors: lease_lost, cancelled, already_held (this thread holds this object), deadlock (this
  // thread holds the lock through another object of the session), unavailable (time is up and no
  // majority answered), invalid_argument, resource_exhausted.
  [[nodiscard]] AcquireResult<Grant> acquire(std::optional<nanoseconds> timeout = std::nullopt);
  [[nodiscard]] AcquireResult<Grant> try_acquire();  // never queues; nullopt: it would have to wait
  // Ends the waits of acquire() in other threads with `cancelled`. Not sticky.
  void cancel();

  // The callback form: exactly one of grant and error is set, or neither at a timeout. The wait
  // that it returns may be dropped: it goes on.
  using Done = std::function<void(std::optional<Grant> grant, const Error* error)>;
  PendingAcquire acquire_async(std::optional<nanoseconds> timeout, Done done,
                               Agent agent = Agent::create());
  [[nodiscard]] GrantFuture acquire_async(std::optional<nanoseconds> timeout = std::nullopt);

  const std::string& name() const;
  Mode mode() const;
  bool locked();  // held by anyone; linearizable
  // This thread's grant of this object is certainly good now. If it has none: the object has
  // grants, all are good, and this thread's last acquire neither failed nor ended in a loss.
  bool held() const;
  LockInfo info();
  void info_async(Callback<LockInfo> done);

 private:
  friend class Cell;
  friend class Session;
  friend class Grant;
  explicit Lock(std::shared_ptr<detail::LockState> state);
  std::shared_ptr<detail::LockState> state_;
};

// One hold. Released when it goes out of scope, without waiting for the answer and without
// throwing. After a move it is over() and not held(); calls that need the hold throw not_held.
class HOLDFAST_API Grant {
 public:
  Grant(Grant&&) noexcept;
  Grant& operator=(Grant&&) noexcept;
  ~Grant();

  // The fencing token: greater than that of any conflicting grant before. An upgrade changes it.
  uint64_t token() const;
  Mode mode() const;
  const std::string& lock() const;
  // Which permits of a semaphore this hold has: one number for each, from 0, ascending. No other
  // hold of the semaphore has one of them. Empty for a lock, and below feature level 5.
  std::vector<uint32_t> permit_numbers() const;
  bool held() const;  // certainly held now, by the local deadline
  bool over() const;  // lost or released. In a suspended session a grant is neither held nor over.
  std::string loss_cause() const;  // as Session::loss_cause(); also for max_hold and force
  // True as soon as it is held; false at the timeout. Errors: lock_lost, not_held.
  bool wait_held(std::optional<nanoseconds> timeout = std::nullopt);
  void wait_held_async(std::optional<nanoseconds> timeout, Callback<bool> done);
  Deadline deadline() const;
  nanoseconds remaining() const;
  // A compare for transactions: this hold is still the cell's word.
  Compare guard() const;
  // Another mode in place. To a weaker one (a downgrade) at once, and the token stays. To any other
  // (an upgrade) as soon as nobody else's hold is in the way, ahead of all who wait, and with a new
  // token, above that of everybody who held it besides. False: the time is up, and the hold is as
  // it was. Errors: lock_lost, not_held, deadlock (at once, if another holder waits for an upgrade
  // as well), lease_lost, cancelled, invalid_argument (a semaphore's, or one conversion waits
  // already). At the end of its time it waits for the cell's word all the same, at most until the
  // session is lost. If neither mode includes the other (concurrent_write and shared), what the old
  // one allowed may end before the answer is here: stop doing it before you ask.
  bool convert(Mode mode, std::optional<nanoseconds> timeout = std::nullopt);
  bool upgrade(std::optional<nanoseconds> timeout = std::nullopt);  // to exclusive
  void downgrade();                                                 // to shared
  PendingAcquire convert_async(Mode mode, std::optional<nanoseconds> timeout, Callback<bool> done,
                               Agent agent = Agent::create());
  // What the holder says of itself, up to 64 KiB; shown with the lock.
  void set_value(std::string value);
  void set_value_async(std::string value, Finished done);
  // Gives the grant to another agent. Call it before you pass the grant to another thread: then
  // this thread may wait for the lock again. The receiver calls it with Agent::this_thread(), so
  // that the cell sees the deadlocks which involve the receiver and this grant.
  void hand_over(Agent to = Agent::create());
  // Waits for the answer. not_held: released already; lock_lost: it was lost meanwhile. Never
  // touches a newer grant. A conversion that waits is cancelled before.
  void release();
  void release_async(Finished done);
  // Calls back once if the hold is lost: with its lease, at its max_hold, or by an administrator's
  // force, which the next renewal reveals. It never begins after a release or the destructor.
  // A grant has one such callback: a second call replaces the first callback.
  void on_lost(std::function<void(const Error& why)> callback);

 private:
  friend class Lock;
  friend class Session;
  friend struct detail::LockState;
  explicit Grant(std::shared_ptr<detail::GrantState> state);
  std::shared_ptr<detail::GrantState> state_;
};

// A std::future whose get() returns an AcquireResult. It adds no data either.
class GrantFuture : public std::future<std::optional<Grant>> {
 public:
  GrantFuture() = default;
  GrantFuture(future&& other) noexcept : future(std::move(other)) {}

  AcquireResult<Grant> get() { return future::get(); }
};

HOLDFAST_API std::string_view version();

}  // namespace holdfast

#include <holdfast/fence.h>  // which needs all of the above
