#include "bindings/cli/verb.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <filesystem>
#include <limits>
#include <mutex>
#include <set>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/not_acquired.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/text.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/command.h"
#include "lockcore/locks/validate.h"
#include "rpc/json/writer.h"

namespace holdfast::cli {
namespace {

constexpr char kShield = '\x01';
constexpr const char* kTtlRange = "from 500ms to 24h";

// Takes the mark off and hands the value on.
CLI::Option* add_value(CLI::App* app, const char* name, const char* type, const char* help,
                       std::function<void(const std::string&)> take) {
  auto* option = app->add_option_function<std::string>(
      name, [take = std::move(take)](const std::string& value) { take(unshielded(value)); }, help);
  // Where two values are given, the later one counts, as with most Unix tools.
  return option->type_name(type)->multi_option_policy(CLI::MultiOptionPolicy::TakeLast);
}

// "--wait" of "-w,--wait": what a message calls it.
std::string long_name(const std::string& name) {
  return name.substr(name.find(',') + 1);
}

[[noreturn]] void reject(const char* name, const std::string& value, const std::string& why) {
  throw CLI::ValidationError(long_name(name), "'" + printable(value) + "' is not " + why);
}

// Behind the "=" of "--name=value"; 0 for any other word.
size_t start_of_value(const std::string& word) {
  const size_t equals = word.find('=');
  return word.starts_with("--") && equals != std::string::npos ? equals + 1 : 0;
}

void refuse_empty_option(const char* name, const std::string& value) {
  if (name[0] != '-' || !value.empty()) return;
  throw CLI::ValidationError(long_name(name),
                             "its value is empty; specify a value, or omit the option");
}

void check(const char* name, const std::optional<base::Error>& error) {
  if (error) throw CLI::ValidationError(name, error->message);
}

// A verb may locate the cell several times, and from several threads.
void warn_once(const Context& context, const std::string& message) {
  static std::mutex mutex;
  static std::set<std::string> printed;
  const std::lock_guard lock(mutex);
  if (printed.insert(message).second) note(context, "warning: " + message);
}

}  // namespace

CellOptions Context::cell_options() const {
  CellOptions options;
  options.endpoints = globals.endpoints;
  options.tls = {globals.cacert, globals.cert, globals.key};
  options.key_may_be_readable = globals.key_may_be_readable;
  options.request_timeout = globals.timeout;
  options.program = "lockctl";
  set_warning_handler(options, [this](const std::string& message) { warn_once(*this, message); });
  return options;
}

Cell Context::connect_with_default_timeout(std::chrono::milliseconds timeout) const {
  CellOptions options = cell_options();
  if (!globals.timeout_was_typed) options.request_timeout = timeout;
  return Cell::connect(options);
}

Variables Context::cell_variables() const {
  // The program may change its directory.
  const auto whole = [](const std::string& path) {
    std::error_code error;
    const std::string absolute = std::filesystem::absolute(path, error).string();
    return error ? path : absolute;
  };
  constexpr std::string_view kUnix = "unix:";
  const Location location = locate(cell_options());
  std::string endpoints;
  for (const std::string& endpoint : location.endpoints) {
    if (!endpoints.empty()) endpoints += ',';
    const bool is_socket = endpoint.starts_with(kUnix);
    endpoints += is_socket ? std::string(kUnix) + whole(endpoint.substr(kUnix.size())) : endpoint;
  }
  Variables all = {{"HOLDFAST_ENDPOINTS", endpoints}};
  const auto add_file = [&](const char* name, const FileName& file) {
    if (!file.empty()) all.emplace_back(name, whole(file.string()));
  };
  add_file("HOLDFAST_CACERT", location.tls.cacert);
  add_file("HOLDFAST_CERT", location.tls.cert);
  add_file("HOLDFAST_KEY", location.tls.key);
  if (location.key_may_be_readable) all.emplace_back("HOLDFAST_KEY_MAY_BE_READABLE", "true");
  return all;
}

void Context::verbose(const std::string& message) const {
  if (globals.verbose) note_unless_quiet(*this, message);
}

void Context::complain(const std::string& code, const std::string& message) const {
  globals.json ? write_line(error_to_json(code, message, {})) : say(printable(message));
}

void Context::complain(const Error& error) const {
  const std::string code(code_name(error.code()));
  globals.json ? write_line(error_to_json(code, error.what(), error.detail()))
               : say(printable(error.what()));
}

void Context::say_not_acquired(Cell& cell, const AcquireOptions& options) const {
  if (globals.quiet) return;
  const bool waited = options.timeout().value_or(std::chrono::milliseconds(0)).count() > 0;
  complain(waited ? "timeout" : "wouldBlock", not_acquired_text(cell, options, globals.timeout));
}

void note(const Context& context, const std::string& message) {
  if (!context.globals.json) return say(printable(message));
  write_line(R"({"note":{"message":)" + rpc::json_string(message) + "}}");
}

void note_unless_quiet(const Context& context, const std::string& message) {
  if (!context.globals.quiet) note(context, message);
}

void warn_about_name(const Context& context, std::string_view name) {
  for (const std::string& warning : warnings_about(name)) note(context, warning);
}

void warn_about_prefix(const Context& context, const std::string& prefix,
                       const std::string& effect) {
  if (prefix.empty() || prefix.ends_with('/')) return;
  const std::string shown = shown_name(prefix);
  note_unless_quiet(context, "warning: the prefix '" + shown + "' has no trailing slash, so " +
                                 effect + " whose name begins with it, such as '" + shown + "0'");
}

CLI::App* Verbs::add_under(CLI::App* parent, const char* name, const char* description,
                           const char* details_and_example) {
  CLI::App* verb = parent->add_subcommand(name, description);
  verb->group(heading_);
  verb->footer(details_and_example);
  verb->fallthrough();  // global flags may stand behind the verb
  return verb;
}

CLI::App* Verbs::add_group(const char* name, const char* description,
                           const char* details_and_example) {
  CLI::App* group = add(name, description, details_and_example);
  group->require_subcommand(1);
  return group;
}

const Action& Verbs::chosen() const {
  const CLI::App* app = &root_;
  for (auto parsed = app->get_subcommands(); !parsed.empty(); parsed = app->get_subcommands()) {
    app = parsed.front();
  }
  for (const auto& [verb, action] : actions_) {
    if (verb == app) return action;
  }
  throw UsageError("a verb is missing");
}

Argument Argument::required(bool is) const {
  return option_->required(is);
}

Argument Argument::type_name(const char* name) const {
  return option_->type_name(name);
}

Argument Argument::option_text(const char* text) const {
  return option_->option_text(text);
}

Argument Argument::excludes(const char* name) const {
  return option_->excludes(std::string(name));
}

Argument add_flag(CLI::App* app, const char* name, bool& target, const char* help) {
  return app->add_flag(name, target, help);
}

Argument add_text(CLI::App* app, const char* name, std::string& target, const char* help) {
  return add_value(app, name, "TEXT", help, [&target, name](const std::string& text) {
    refuse_empty_option(name, text);
    target = text;
  });
}

Argument add_text_or_empty(CLI::App* app, const char* name, std::string& target, const char* help) {
  return add_value(app, name, "TEXT", help, [&target](const std::string& text) { target = text; });
}

Argument add_text(CLI::App* app, const char* name, std::optional<std::string>& target,
                  const char* help) {
  return add_value(app, name, "TEXT", help, [&target](const std::string& text) { target = text; });
}

Argument add_texts(CLI::App* app, const char* name, std::vector<std::string>& target,
                   const char* help) {
  const auto take = [&target, name](const std::vector<std::string>& values) {
    for (const std::string& value : values) {
      target.push_back(unshielded(value));
      refuse_empty_option(name, target.back());
    }
  };
  auto* option = app->add_option_function<std::vector<std::string>>(name, take, help);
  return option->allow_extra_args(option->get_positional())
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
}

Argument add_duration(CLI::App* app, const char* name,
                      std::optional<std::chrono::milliseconds>& target, const char* help,
                      const char* range) {
  return add_value(app, name, "DUR", help, [&target, name, range](const std::string& text) {
    if (is_too_long_duration(text)) reject(name, text, std::string("a duration ") + range);
    target = parse_duration(text);
    if (!target) reject(name, text, "a duration; write 500ms, 10s, 2m, 1h30m or 1d");
  });
}

namespace {

CLI::Option* add_counted(CLI::App* app, const char* name, uint64_t least, uint64_t most,
                         const char* help, std::function<void(uint64_t)> take) {
  return add_value(
      app, name, "N", help, [take = std::move(take), name, least, most](const std::string& text) {
        uint64_t value = 0;
        const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
        if (error != std::errc{} || end != text.data() + text.size() || value < least ||
            value > most) {
          reject(name, text,
                 "a whole number from " + std::to_string(least) + " to " + std::to_string(most));
        }
        take(value);
      });
}

}  // namespace

Argument add_count(CLI::App* app, const char* name, uint64_t& target, uint64_t least, uint64_t most,
                   const char* help) {
  return add_counted(app, name, least, most, help, [&target](uint64_t value) { target = value; });
}

Argument add_count(CLI::App* app, const char* name, std::optional<uint64_t>& target, uint64_t least,
                   uint64_t most, const char* help) {
  return add_counted(app, name, least, most, help, [&target](uint64_t value) { target = value; });
}

Argument add_choice(CLI::App* app, const char* name, std::string& target,
                    const std::vector<std::string>& choices, const char* help) {
  const auto list = [&choices](const char* between) {
    std::string out;
    for (const std::string& choice : choices) out += (out.empty() ? "" : between) + choice;
    return out;
  };
  auto take = [&target, name, choices, all = list(", ")](const std::string& text) {
    if (std::find(choices.begin(), choices.end(), text) == choices.end()) {
      reject(name, text, "one of " + all);
    }
    target = text;
  };
  return add_value(app, name, "", help, std::move(take))->option_text(list("|"));
}

namespace {

CLI::Option* add_valid_name(CLI::App* app, const char* what, std::string& target,
                            const char* help) {
  auto* option = add_value(app, what, "", help, [&target, what](const std::string& name) {
    check(what, locks::validate_name(name));
    target = name;
  });
  return option->required();
}

}  // namespace

Argument add_lock(CLI::App* app, std::string& target, const char* help) {
  return add_valid_name(app, "LOCK", target, help);
}

Argument add_name(CLI::App* app, std::string& target, const char* help) {
  return add_valid_name(app, "NAME", target, help);
}

Argument add_more_locks(CLI::App* app, std::vector<std::string>& target, const char* help) {
  auto* option = app->add_option_function<std::vector<std::string>>(
      "-L,--with",
      [&target](const std::vector<std::string>& names) {
        for (const std::string& shielded : names) {
          std::string name = unshielded(shielded);
          check("-L", locks::validate_name(name));
          target.push_back(std::move(name));
        }
      },
      help);
  return option->type_name("LOCK")->allow_extra_args(false)->multi_option_policy(
      CLI::MultiOptionPolicy::TakeAll);
}

Argument add_key(CLI::App* app, std::string& target, const char* help) {
  auto* option = add_value(app, "KEY", "", help, [&target](const std::string& name) {
    check("KEY", locks::validate_name(name));
    target = name;
  });
  return option->required();
}

namespace {

template <class Target>
CLI::Option* add_beginning(CLI::App* app, const char* name, Target& target, const char* help) {
  return add_value(app, name, "", help, [&target, name](const std::string& prefix) {
    const char* what = std::string_view(name) == "KEY" ? "name" : "prefix";
    check(name, locks::validate_text(what, prefix, base::kMaxNameBytes));
    target = prefix;
  });
}

}  // namespace

Argument add_key_prefix(CLI::App* app, std::string& target, const char* help) {
  return add_beginning(app, "KEY", target, help)->required();
}

Argument add_prefix(CLI::App* app, std::string& target, const char* help) {
  return add_beginning(app, "PREFIX", target, help);
}

Argument add_prefix(CLI::App* app, std::optional<std::string>& target, const char* help) {
  return add_beginning(app, "PREFIX", target, help);
}

Argument add_reason(CLI::App* app, std::string& target, const char* help) {
  return add_value(app, "--reason", "TEXT", help, [&target](const std::string& text) {
    check("--reason", locks::validate_text("reason", text, base::kMaxReasonBytes));
    target = text;
  });
}

std::string unshielded(const std::string& argument) {
  std::string plain = argument;
  // Also behind a "=": a word like "--a=" may turn out to be a value as a whole.
  const size_t value = start_of_value(plain);
  if (value < plain.size() && plain[value] == kShield) plain.erase(value, 1);
  return plain;
}

void group_options(CLI::App* app, const char* heading, std::initializer_list<const char*> names) {
  for (const char* name : names) app->get_option(name)->group(heading);
}

void shield_values(std::vector<std::string>& arguments) {
  for (std::string& argument : arguments) {
    const size_t start = start_of_value(argument);
    const std::string value = argument.substr(start);
    const bool is_special = value.empty() || value == "{}" || value == "%%" || value == "++" ||
                            value[0] == '[' || value[0] == kShield;
    // Behind a "=" even the name of an option is surely meant as a value; see check_values().
    if (is_special || (start != 0 && value[0] == '-')) argument.insert(start, 1, kShield);
  }
}

std::optional<std::chrono::milliseconds> AcquireOptions::timeout() const {
  return no_wait ? std::chrono::milliseconds(0) : wait;
}

std::chrono::milliseconds AcquireOptions::lease_ttl() const {
  return checked_ttl(ttl);
}

Mode ModeOptions::mode() const {
  return shared ? Mode::shared : mode_named(name).value();
}

LockOptions AcquireOptions::lock_options() const {
  if (capacity == 0 && permits != 1) throw UsageError("--permits requires --capacity");
  if (permits > capacity && capacity != 0) throw UsageError("--permits must not exceed --capacity");
  if (capacity != 0 && !more_locks.empty())
    throw UsageError("-L can't be combined with --capacity");
  return {.mode = mode.mode(),
          .reason = reason,
          .capacity = static_cast<uint32_t>(capacity),
          .permits = static_cast<uint32_t>(permits),
          .election = election,
          .value = value,
          .max_hold = max_hold,
          .release_by_hand = true};  // CMD may outlive its KILL
}

std::vector<LockWish> AcquireOptions::wishes() const {
  std::vector<LockWish> all{{lock, lock_options()}};
  for (const std::string& name : more_locks) all.push_back({name, lock_options()});
  return all;
}

void add_mode_options(CLI::App* app, ModeOptions& options, const char* shared_help) {
  static const std::vector<std::string> kModes = {
      "exclusive",        "shared",         "null",           "concurrent-read",
      "concurrent-write", "protected-read", "protected-write"};
  add_flag(app, "-s,--shared", options.shared, shared_help);
  add_choice(app, "--mode", options.name, kModes,
             "The lock mode (default exclusive); lockctl(1) lists all six")
      .excludes("--shared")
      .option_text("MODE");
}

void add_acquire_options(CLI::App* app, AcquireOptions& options) {
  add_lock(app, options.lock, "Name of the lock, such as billing/ledger");
  add_mode_options(app, options.mode, "Acquire the lock in shared mode");
  constexpr uint64_t kMost = std::numeric_limits<uint32_t>::max();
  add_count(app, "--permits", options.permits, 1, kMost,
            "The number of semaphore permits to acquire (default 1)");
  add_count(app, "--capacity", options.capacity, 1, kMost,
            "Use LOCK as a semaphore with M permits; all its clients must specify the same M")
      .type_name("M");
  add_flag(app, "-n,--no-wait", options.no_wait, "Fail immediately if the lock is unavailable");
  add_duration(app, "-w,--wait", options.wait, "Wait at most this long for the lock")
      .excludes("--no-wait");
  add_ttl_option(app, options.ttl);
  add_reason(app, options.reason, "Why you need the lock; shown by `show`, `why` and `history`");
}

void add_ttl_option(CLI::App* app, std::optional<std::chrono::milliseconds>& ttl) {
  add_duration(app, "--ttl", ttl,
               "The lease expires this long after its last renewal (default 10s)", kTtlRange);
}

std::chrono::milliseconds checked_ttl(const std::optional<std::chrono::milliseconds>& ttl) {
  const std::chrono::milliseconds value =
      ttl.value_or(std::chrono::milliseconds(base::kDefaultLeaseTtlMs));
  if (value.count() < static_cast<int64_t>(base::kMinLeaseTtlMs) ||
      value.count() > static_cast<int64_t>(base::kMaxLeaseTtlMs)) {
    throw UsageError(std::string("--ttl must be ") + kTtlRange);
  }
  return value;
}

}  // namespace holdfast::cli
