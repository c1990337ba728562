// lockctl release: gives back what `acquire` took.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

struct ReleaseArgs {
  std::string lock;
  std::string lease;
  uint64_t token = 0;
  bool close = false;
};

int release(Context& context, const ReleaseArgs& options) {
  Cell cell = context.connect();
  cell.release(options.lease, options.lock, options.token);
  context.verbose("released " + options.lock);
  if (options.close) cell.close_lease(options.lease);
  return kExitDone;
}

}  // namespace

void add_release(Verbs& verbs) {
  auto options = std::make_shared<ReleaseArgs>();
  CLI::App* app =
      verbs.add("release", "Release a lock that was acquired with `acquire`",
                "If the lock is not held with the given --token, lockctl releases no lock and\n"
                "exits 76.\n"
                "\nExample:\n"
                "  lockctl release billing/ledger --lease \"$lease\" --token \"$token\" --close");
  add_lock(app, options->lock, "The name of the lock");
  add_text(app, "--lease", options->lease, "The lease ID printed by `acquire`")
      .type_name("ID")
      .required();
  add_count(app, "--token", options->token, 1, UINT64_MAX, "The token printed by `acquire`")
      .required();
  add_flag(app, "--close", options->close,
           "Also close the lease, which releases everything held under it");
  verbs.on(app, [options](Context& context) { return release(context, *options); });
}

}  // namespace holdfast::cli
