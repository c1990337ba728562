// lockctl release-force: an admin ends somebody else's hold.
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

using std::chrono::milliseconds;

struct ReleaseForceArgs {
  std::string lock;
  uint64_t token = 0;
  std::string reason;
  bool now = false;
};

// The release has succeeded, so a failure to read the rest is not an error.
std::optional<std::string> outlook(Cell& cell, const ReleaseForceArgs& options) {
  std::vector<Blocker> blockers;
  try {
    blockers = cell.why(options.lock).blockers;
  } catch (const Error&) {
    return std::nullopt;
  }
  std::optional<milliseconds> wait;
  milliseconds delay{0};
  for (const Blocker& blocker : blockers) {
    if (blocker.kind != "delay") continue;
    if (blocker.token == options.token) wait = blocker.remaining;
    if (blocker.token == 0) delay = blocker.remaining;
  }
  if (wait && *wait > delay) {
    return "the lock passes on when its holder has stopped, in about " + format_duration(*wait) +
           " at the latest; if it has stopped already, repeat the command with --now";
  }
  if (delay.count() == 0) return "the hold no longer blocks others";
  return "the lock passes on after its lock-delay, in about " + format_duration(delay);
}

int force(Context& context, const ReleaseForceArgs& options) {
  Cell cell = context.connect();
  try {
    cell.force_release(options.lock, options.token, options.reason, options.now);
  } catch (const Error& error) {
    if (error.code() != Code::not_held) throw;
    if (!context.globals.quiet) context.complain(error);
    return kExitNo;
  }
  if (context.globals.quiet || (options.now && !context.globals.verbose)) return kExitDone;
  const std::optional<std::string> next = outlook(cell, options);
  note(context, "force-released " + options.lock + " with token " + std::to_string(options.token) +
                    (next ? ": " + *next : ""));
  return kExitDone;
}

}  // namespace

void add_release_force(Verbs& verbs) {
  auto options = std::make_shared<ReleaseForceArgs>();
  CLI::App* app =
      verbs.add("release-force", "Release another client's lock by force",
                "Releases the lock only if it is still held with this token (see `lockctl show`);\n"
                "otherwise exits 1. The history records the reason and your name. The command\n"
                "returns at once, but the lock passes on only when the holder has released it,\n"
                "its lease has ended, or one TTL has passed, and after any lock-delay.\n"
                "Below feature level 7, the cell doesn't wait for the holder.\n"
                "\nExample:\n"
                "  lockctl release-force billing/ledger --token 4711 --reason 'host burnt down'");
  add_lock(app, options->lock, "The name of the lock");
  add_count(app, "--token", options->token, 1, UINT64_MAX,
            "The holder's token, as printed by `show`")
      .required();
  add_reason(app, options->reason, "The reason, which is recorded in the history").required();
  add_flag(app, "--now", options->now,
           "Don't wait for the holder, which may then write beside the next one");
  verbs.on(app, [options](Context& context) { return force(context, *options); });
}

}  // namespace holdfast::cli
