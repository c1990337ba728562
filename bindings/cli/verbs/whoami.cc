// lockctl whoami: the name and groups under which the cell takes this client's calls.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/output.capnp.h"
#include "bindings/cli/text/json_line.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "rpc/tls/certificate.h"

namespace holdfast::cli {
namespace {

std::string identity_to_json(const Identity& me) {
  capnp::MallocMessageBuilder message;
  auto out = message.initRoot<json::Whoami>();
  out.setName(me.name.c_str());
  fill_texts(out.initGroups(static_cast<unsigned>(me.groups.size())), me.groups);
  out.setVia(me.via.c_str());
  out.setCertificate(me.certificate.c_str());
  out.setExpiresAt(static_cast<uint64_t>(me.expires_at_ms));
  out.setExpired(me.expired);
  out.setLocalAdmin(me.local_admin);
  return json_line(out);
}

void print_identity(Output& out, const Identity& me) {
  out.line(printable(me.name));
  if (!me.groups.empty()) out.line(printable(fmt::format("groups: {}", fmt::join(me.groups, " "))));
  out.line("via: " + me.via);
  if (me.local_admin) out.line("an administrator, as root or the daemon's user on a node's socket");
  if (me.certificate.empty()) return;
  out.line("certificate: " + printable(me.certificate));
  const std::string end = rpc::utc_text(me.expires_at_ms);
  out.line(me.expired ? "expired: " + end + "; it may renew and release, and gets nothing new"
                      : "expires: " + end);
}

}  // namespace

void add_whoami(Verbs& verbs) {
  CLI::App* app =
      verbs.add("whoami", "Show as whom the cell takes your calls",
                "The name is the CN of your certificate, unix:USER on a unix socket, and else *.\n"
                "\nExample:\n  lockctl whoami --cacert ca.crt --cert alice.crt --key alice.key");
  verbs.on(app, [](Context& context) {
    const Identity me = context.connect().whoami();
    context.globals.json ? context.out.line(identity_to_json(me)) : print_identity(context.out, me);
    return kExitDone;
  });
}

}  // namespace holdfast::cli
