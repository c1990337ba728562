// lockctl: Holdfast at the command line. Finds out what was typed, runs that verb, and turns
// whatever went wrong into one message on stderr and one exit code.
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <clocale>
#include <exception>
#include <system_error>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/guard/helper_process.h"
#include "bindings/cli/help.h"
#include "bindings/cli/process/process_limit.h"
#include "bindings/cli/process/signals.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/output.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/usage.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

int report(bool json, int exit, const std::string& code, const std::string& message,
           const std::vector<std::pair<std::string, std::string>>& detail = {}) {
  json ? write_line(error_to_json(code, message, detail)) : say(printable(message));
  return exit;
}

class Program {
 public:
  Program(int argc, char** argv, const Inherited& inherited)
      : inherited_(inherited), typed_(argv + 1, argv + argc), verbs_(app_) {
    app_.name("lockctl");
    app_.require_subcommand(1);
    app_.footer("Example:\n  lockctl run billing/ledger -- ./close-the-month");
    flags_.add_to(app_);
    group_options(&app_, "TLS", {"--cacert", "--cert", "--key", "--key-may-be-readable"});
    // Declaring all verbs takes a tenth of a short job's time, and `run` needs no other.
    if (!typed_.empty() && typed_.front() == "run") {
      add_run(verbs_);
      return;
    }
    add_verbs("Locks and elections", {add_run, add_acquire, add_release, add_elect, add_lease});
    add_verbs("Inspect locks",
              {add_try, add_held, add_verify, add_ls, add_show, add_why, add_waits, add_top});
    add_verbs("Follow events", {add_observe, add_watch, add_history, add_sql});
    add_verbs("Keys", {add_key_verbs, add_txn});
    add_verbs("Administer locks", {add_release_force, add_drain, add_quota, add_semaphore});
    add_verbs("Operate the cell", {add_init, add_status, add_console, add_check, add_snapshot,
                                   add_members, add_member, add_leader});
    add_verbs("Security", {add_whoami, add_acl, add_cert});
    add_verbs("Tools", {add_bench, add_torture, add_completion});
  }

  int run() {
    const bool json = wants_json(typed_);
    try {
      return parse_and_act();
    } catch (const CLI::ParseError& error) {
      return report(json, kExitUsage, "invalidArgument", explain(app_, error, typed_));
    } catch (const Failure& error) {
      return report(json, error.exit(), error.code(), error.what());
    } catch (const Error& error) {
      return report(json, exit_code_of(error), std::string(code_name(error.code())), error.what(),
                    error.detail());
    } catch (const BrokenPipe&) {
      // As if SIGPIPE had its usual effect; who ignores it wants to hear of it.
      if (!inherited_.pipe_ignored) die_by(SIGPIPE);
      return report(json, kExitIo, "internal", "cannot write to stdout: the pipe was closed");
    } catch (const Interrupted& interrupted) {
      die_by(interrupted.signal_number);
    } catch (const std::bad_alloc&) {
      return report(json, kExitLimit, "resourceExhausted", "out of memory");
    } catch (const std::system_error& error) {
      // So std::thread reports that there is no thread to be had.
      if (error.code() != std::errc::resource_unavailable_try_again) {
        return report(json, kExitBug, "internal", error.what());
      }
      return report(json, kExitLimit, "resourceExhausted", cannot_start("a thread", EAGAIN).what());
    } catch (const std::exception& error) {
      return report(json, kExitBug, "internal", error.what());
    }
  }

 private:
  void add_verbs(const char* heading, std::initializer_list<void (*)(Verbs&)> adders) {
    verbs_.begin_heading(heading);
    for (const auto add : adders) add(verbs_);
  }

  int parse_and_act() {
    check_verbs(app_, typed_);
    const size_t verb = find_verb(app_, typed_);
    std::vector<std::string> head = typed_;
    std::vector<std::string> command;
    // CLI11 must not see CMD's arguments: it would interpret them.
    if (verb < typed_.size() && takes_command(typed_[verb])) {
      const auto dashes = std::find(head.begin(), head.end(), "--");
      if (dashes != head.end()) command.assign(dashes + 1, head.end());
      head.erase(dashes, head.end());
    }
    try {
      parse(std::move(head));
    } catch (const CLI::CallForHelp&) {
      return print(help_text(app_));
    } catch (const CLI::CallForVersion& version) {
      return print(version.what());
    }
    check_values(app_);
    const Globals globals = flags_.settle();
    Output out(globals.json, globals.color, !globals.no_pager);
    Context context{globals, inherited_, app_, std::move(command), out};
    for (const std::string& name : names_typed(app_)) warn_about_name(context, name);
    const int exit = verbs_.chosen()(context);
    out.finish();
    return exit;
  }

  void parse(std::vector<std::string> arguments) {
    shield_values(arguments);
    std::reverse(arguments.begin(), arguments.end());  // CLI11 takes them from the back
    app_.parse(std::move(arguments));
  }

  int print(std::string text) {
    while (text.ends_with('\n')) text.pop_back();
    Output out(false, ColorWhen::never, false);
    out.line(text);
    out.finish();
    return kExitDone;
  }

  const Inherited& inherited_;
  std::vector<std::string> typed_;
  GlobalFlags flags_;
  CLI::App app_{"Holdfast's client: run a command under a distributed lock, see who holds what"};
  Verbs verbs_;
};

// A descriptor 0, 1 or 2 that is closed would be taken by the next socket, and results be written
// to it. What stands in for it fails when used, as the closed one would.
void fill_standard_descriptors() {
  for (int fd = 0; fd <= 2; ++fd) {
    if (fcntl(fd, F_GETFD) == -1 && errno == EBADF)
      open("/dev/null", fd == 0 ? O_WRONLY : O_RDONLY);
  }
}

bool ignored(int signal_number) {
  struct sigaction action {};
  sigaction(signal_number, nullptr, &action);
  return action.sa_handler == SIG_IGN;
}

Inherited inspect_start(int argc, char** argv) {
  Inherited inherited;
  sigprocmask(SIG_SETMASK, nullptr, &inherited.mask);
  inherited.pipe_ignored = ignored(SIGPIPE);
  inherited.child_ignored = ignored(SIGCHLD);
  if (argc > 0) {
    inherited.arguments = argv[0];
    inherited.arguments_size =
        static_cast<size_t>(argv[argc - 1] + strlen(argv[argc - 1]) + 1 - argv[0]);
  }
  return inherited;
}

}  // namespace
}  // namespace holdfast::cli

int main(int argc, char** argv) {
  using namespace holdfast::cli;
  fill_standard_descriptors();
  const Inherited inherited = inspect_start(argc, argv);
  signal(SIGPIPE, SIG_IGN);  // a reader who left is an error of write()
  signal(SIGCHLD, SIG_DFL);  // ignored, it would swallow the status of children
  obey_signals_as_first_process();
  // A guard that closes its lease has called exec, and that has cost it its name.
  if (argc > 0 && argv[0] == kGuardName) prctl(PR_SET_NAME, argv[0]);
  setlocale(LC_CTYPE, "C.UTF-8");
  return Program(argc, argv, inherited).run();
}
