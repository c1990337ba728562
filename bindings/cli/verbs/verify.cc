// lockctl verify: does this token hold the lock now?
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

struct VerifyArgs {
  std::string lock;
  uint64_t token = 0;
};

}  // namespace

void add_verify(Verbs& verbs) {
  auto options = std::make_shared<VerifyArgs>();
  CLI::App* app =
      verbs.add("verify", "Exit 0 if a lock is currently held with a token, otherwise 1",
                "Use this command before writing to a resource that can't store the highest token\n"
                "that it has seen. The lock can be lost between this check and the write, so a\n"
                "resource that compares tokens itself is safer.\n"
                "\nExample:\n"
                "  lockctl verify billing/ledger \"$HOLDFAST_TOKEN\" || exit");
  add_lock(app, options->lock, "The name of the lock");
  add_count(app, "TOKEN", options->token, 1, UINT64_MAX, "The fencing token to check")
      .required()
      .type_name("");
  verbs.on(app, [options](Context& context) {
    const bool valid = context.connect().verify(options->lock, options->token);
    if (context.globals.json) {
      context.out.line(answer_to_json(options->lock, LockQuestion::valid, valid));
    }
    return valid ? kExitDone : kExitNo;
  });
}

}  // namespace holdfast::cli
