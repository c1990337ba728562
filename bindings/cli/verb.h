// What every verb is made of: its arguments, declared to CLI11, and the action behind them.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cli/globals.h"
#include "bindings/cli/process/inherited.h"
#include "bindings/cli/text/output.h"
#include "bindings/cli/text/text.h"
#include "holdfast/holdfast.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace holdfast::cli {

struct AcquireOptions;

using Variables = std::vector<std::pair<std::string, std::string>>;  // of an environment

struct Context {
  const Globals& globals;
  const Inherited& inherited;
  const CLI::App& app;               // the root, for `completion`
  std::vector<std::string> command;  // what stood behind the first "--" of `run`
  Output& out;

  CellOptions cell_options() const;
  Cell connect() const { return Cell::connect(cell_options()); }
  // For requests that take longer than most. An explicit --timeout still applies.
  Cell connect_with_default_timeout(std::chrono::milliseconds timeout) const;
  // The endpoints and TLS files that connect() uses, as variables for another program. Without
  // them that program would look for a cell by itself, and might find another one.
  Variables cell_variables() const;
  // On stderr: only with -v.
  void verbose(const std::string& message) const;
  // On stderr, as text or JSON.
  void complain(const std::string& code, const std::string& message) const;
  void complain(const Error& error) const;
  // That the lock was not acquired, and who is in the way; nothing with -q.
  void say_not_acquired(Cell& cell, const AcquireOptions& options) const;
};

// A line on stderr that is no error: "lockctl: ...", or with -o json {"note":{"message":"..."}}.
// The message may hold anything.
void note(const Context& context, const std::string& message);
// The same, unless -q.
void note_unless_quiet(const Context& context, const std::string& message);
void warn_about_name(const Context& context, std::string_view name);  // notes of warnings_about()
// Unless -q: a prefix without a trailing slash also matches longer names. `effect` is a clause such
// as "this drains every lock".
void warn_about_prefix(const Context& context, const std::string& prefix,
                       const std::string& effect);

// Returns the exit code; throws Failure or holdfast::Error.
using Action = std::function<int(Context&)>;

class Verbs {
 public:
  explicit Verbs(CLI::App& root) : root_(root) {}
  // --help lists the verbs that are added from now on below this heading.
  void begin_heading(const char* heading) { heading_ = heading; }
  CLI::App* add(const char* name, const char* description, const char* details_and_example) {
    return add_under(&root_, name, description, details_and_example);
  }
  // One that is nothing by itself: a verb below it must be named.
  CLI::App* add_group(const char* name, const char* description, const char* details_and_example);
  CLI::App* add_under(CLI::App* parent, const char* name, const char* description,
                      const char* details_and_example);
  void on(const CLI::App* verb, Action action) { actions_.emplace_back(verb, std::move(action)); }
  // The action of what was typed. UsageError: a group of verbs, and none of them.
  const Action& chosen() const;

 private:
  CLI::App& root_;
  const char* heading_ = "";
  std::vector<std::pair<const CLI::App*, Action>> actions_;
};

// An option or positional argument, as CLI11 keeps it. CLI11's headers take each file seconds to
// compile; verbs do with this.
class Argument {
 public:
  Argument(CLI::Option* option) : option_(option) {}
  Argument required(bool is = true) const;
  Argument type_name(const char* name) const;    // of its value, in help
  Argument option_text(const char* text) const;  // all that help shows behind its name
  Argument excludes(const char* name) const;     // another one of its verb

 private:
  CLI::Option* option_;
};

Argument add_flag(CLI::App* app, const char* name, bool& target, const char* help);
// Options of the types that lockctl has. Each takes its value as it was typed (see shield_values).
// What doesn't fit the type is a usage error, whether or not a cell is there.
//
// A verb can't tell an empty `target` from an option that was left out, so this refuses an empty
// value of an option: `--lease "$UNSET"` must not mean "no lease".
Argument add_text(CLI::App* app, const char* name, std::string& target, const char* help);
// For an option whose empty value does mean the same as none.
Argument add_text_or_empty(CLI::App* app, const char* name, std::string& target, const char* help);
Argument add_text(CLI::App* app, const char* name, std::optional<std::string>& target,
                  const char* help);
// One value each time that it is given; as a positional, all that are left.
Argument add_texts(CLI::App* app, const char* name, std::vector<std::string>& target,
                   const char* help);
// A duration above a year is refused with the words of `range`. The verb checks a narrower range.
Argument add_duration(CLI::App* app, const char* name,
                      std::optional<std::chrono::milliseconds>& target, const char* help,
                      const char* range = kAnyDuration);
Argument add_count(CLI::App* app, const char* name, uint64_t& target, uint64_t least, uint64_t most,
                   const char* help);
Argument add_count(CLI::App* app, const char* name, std::optional<uint64_t>& target, uint64_t least,
                   uint64_t most, const char* help);
// Its option text, as help shows it, is "one|other|third".
Argument add_choice(CLI::App* app, const char* name, std::string& target,
                    const std::vector<std::string>& choices, const char* help);
// The positional LOCK.
Argument add_lock(CLI::App* app, std::string& target, const char* help);
// The positional NAME of a lock, an election or a key.
Argument add_name(CLI::App* app, std::string& target, const char* help);
// Further ones, by -L.
Argument add_more_locks(CLI::App* app, std::vector<std::string>& target, const char* help);
// The positional KEY; and one that may be just the beginning of a name.
Argument add_key(CLI::App* app, std::string& target, const char* help);
Argument add_key_prefix(CLI::App* app, std::string& target, const char* help);
// The positional PREFIX of such names.
Argument add_prefix(CLI::App* app, std::string& target, const char* help);
Argument add_prefix(CLI::App* app, std::optional<std::string>& target, const char* help);
Argument add_reason(CLI::App* app, std::string& target, const char* help);

// --help shows these options of `app` below the heading.
void group_options(CLI::App* app, const char* heading, std::initializer_list<const char*> names);

// CLI11 interprets some values: it pulls "[a,b]" apart, and for "--reason=" it takes the next word.
// A mark in front, which the functions above take off again, keeps each value as it is.
void shield_values(std::vector<std::string>& arguments);
std::string unshielded(const std::string& argument);

// -s and --mode.
struct ModeOptions {
  bool shared = false;
  std::string name = "exclusive";

  Mode mode() const;
};
void add_mode_options(CLI::App* app, ModeOptions& options, const char* shared_help);

// The options that run and acquire have in common.
struct AcquireOptions {
  std::string lock;
  std::vector<std::string> more_locks;  // of `run -L`: acquired together with `lock`
  ModeOptions mode;
  uint64_t permits = 1;
  uint64_t capacity = 0;  // 0: not a semaphore
  bool election = false;
  std::string value;  // of an election's leader
  bool no_wait = false;
  std::optional<std::chrono::milliseconds> wait;
  std::optional<std::chrono::milliseconds> ttl;
  std::string reason;
  std::chrono::milliseconds at_least{0};  // as SessionOptions::hold_at_least
  std::chrono::milliseconds max_hold{0};  // as in LockOptions
  std::chrono::milliseconds ride_out{0};  // as in SessionOptions

  // 0 with -n, none without -n and -w.
  std::optional<std::chrono::milliseconds> timeout() const;
  std::chrono::milliseconds lease_ttl() const;  // UsageError: out of range
  LockOptions lock_options() const;
  std::vector<LockWish> wishes() const;  // `lock` comes first
};
void add_acquire_options(CLI::App* app, AcquireOptions& options);
void add_ttl_option(CLI::App* app, std::optional<std::chrono::milliseconds>& ttl);
std::chrono::milliseconds checked_ttl(const std::optional<std::chrono::milliseconds>& ttl);

// A file per verb.
void add_run(Verbs& verbs);
void add_acquire(Verbs& verbs);
void add_release(Verbs& verbs);
void add_release_force(Verbs& verbs);
void add_verify(Verbs& verbs);
void add_try(Verbs& verbs);
void add_held(Verbs& verbs);
void add_elect(Verbs& verbs);
void add_observe(Verbs& verbs);
void add_watch(Verbs& verbs);
void add_history(Verbs& verbs);
void add_why(Verbs& verbs);
void add_waits(Verbs& verbs);
void add_sql(Verbs& verbs);
void add_ls(Verbs& verbs);
void add_show(Verbs& verbs);
void add_lease(Verbs& verbs);
void add_init(Verbs& verbs);
void add_status(Verbs& verbs);
void add_check(Verbs& verbs);
void add_snapshot(Verbs& verbs);
void add_members(Verbs& verbs);
void add_member(Verbs& verbs);
void add_leader(Verbs& verbs);
void add_bench(Verbs& verbs);
void add_key_verbs(Verbs& verbs);
void add_txn(Verbs& verbs);
void add_drain(Verbs& verbs);
void add_quota(Verbs& verbs);
void add_semaphore(Verbs& verbs);
void add_acl(Verbs& verbs);
void add_torture(Verbs& verbs);
void add_top(Verbs& verbs);
void add_console(Verbs& verbs);
void add_whoami(Verbs& verbs);
void add_cert(Verbs& verbs);
void add_completion(Verbs& verbs);

}  // namespace holdfast::cli
