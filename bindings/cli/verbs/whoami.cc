// lockctl whoami: shows this client's name and groups, as the cell has authenticated them.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "rpc/tls/certificate.h"

namespace holdfast::cli {
namespace {

void print_identity(Output& out, const Identity& me) {
  out.line(printable(me.name));
  if (!me.groups.empty()) out.line(printable(fmt::format("groups: {}", fmt::join(me.groups, " "))));
  out.line("via: " + me.via);
  if (me.local_admin) out.line("an administrator, as root or the daemon's user on a node's socket");
  if (me.certificate.empty()) return;
  out.line("certificate: " + printable(me.certificate));
  const std::string end = rpc::utc_text(me.expires_at_ms);
  out.line(me.expired ? "expired: " + end +
                            " (the certificate or its CA); this client can keep and "
                            "release its locks, but can't acquire new ones"
                      : "expires: " + end);
}

}  // namespace

void add_whoami(Verbs& verbs) {
  CLI::App* app = verbs.add(
      "whoami", "Show your name and groups, as the cell sees them",
      "The name is your certificate's CN or, if it has none, uri:URI or dns:HOST from its\n"
      "subject alternative names. On a unix socket it is unix:USER. An unauthenticated\n"
      "client is shown as *.\n"
      "\nExample:\n"
      "  lockctl whoami --cacert ca.crt --cert alice.crt --key alice.key");
  verbs.on(app, [](Context& context) {
    const Identity me = context.connect().whoami();
    context.globals.json ? context.out.line(to_json(me)) : print_identity(context.out, me);
    return kExitDone;
  });
}

}  // namespace holdfast::cli
