// lockctl release-force: an admin ends somebody else's hold.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

struct ReleaseForceArgs {
  std::string lock;
  uint64_t token = 0;
  std::string reason;
};

int force(Context& context, const ReleaseForceArgs& options) {
  try {
    context.connect().force_release(options.lock, options.token, options.reason);
  } catch (const Error& error) {
    if (error.code() != Code::not_held) throw;
    if (!context.globals.quiet) context.complain(error);
    return kExitNo;
  }
  context.verbose("force-released " + options.lock + " with token " +
                  std::to_string(options.token));
  return kExitDone;
}

}  // namespace

void add_release_force(Verbs& verbs) {
  auto options = std::make_shared<ReleaseForceArgs>();
  CLI::App* app =
      verbs.add("release-force", "Release another client's lock by force",
                "Releases the lock only if it is still held with this token (see `lockctl show`);\n"
                "otherwise exits 1. The holder may continue writing until it learns of the\n"
                "release, so the protected resource must reject stale tokens, or the holder's\n"
                "machine must be powered off first. The history records the reason and your name.\n"
                "If the lease has a lock-delay, the lock is not granted again until that delay\n"
                "has passed.\n"
                "\nExample:\n"
                "  lockctl release-force billing/ledger --token 4711 --reason 'host burnt down'");
  add_lock(app, options->lock, "The name of the lock");
  add_count(app, "--token", options->token, 1, UINT64_MAX,
            "The holder's token, as printed by `show`")
      .required();
  add_reason(app, options->reason, "The reason, which is recorded in the history").required();
  verbs.on(app, [options](Context& context) { return force(context, *options); });
}

}  // namespace holdfast::cli
