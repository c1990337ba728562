#include "daemon/services/entry.h"

#include <kj/debug.h>

#include <fmt/format.h>

#include "daemon/gate/audit.h"
#include "daemon/gate/gate.h"
#include "daemon/services/facts.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::daemon {

void check_entry(NodeAccess& access, const Caller& caller) {
  const rpc::Proof& proof = caller.proof();
  if (!proof.refusal.empty()) {
    kj::throwFatalException(rpc::refused_entry(base::ErrorCode::kUnauthenticated, proof.refusal));
  }
  if (proof.principal.local_admin) return;  // A2
  if (access.gate() != nullptr && access.gate()->needs_rules(proof) && !access.rules_enabled()) {
    // Such a node's state is incomplete, so the cell may have a rule that admits this client.
    const paxos::Replica& replica = access.node().replica();
    const bool is_member = replica.founding() == base::FoundingState::kFounded;
    if (!is_member || is_joining(access) || replica.mending()) {
      kj::throwFatalException(KJ_EXCEPTION(
          OVERLOADED, "this node doesn't have the cell's access rules yet: try again later"));
    }
    kj::throwFatalException(rpc::refused_entry(
        base::ErrorCode::kUnauthenticated,
        "this node requires a client certificate: create one with `lockctl cert client NAME`, and "
        "set HOLDFAST_CERT and HOLDFAST_KEY"));
  }
  // Access rules refer to users by name, so a user known only by uid could evade a ban.
  if (proof.is_unnamed && access.rules_enabled()) {
    kj::throwFatalException(KJ_EXCEPTION(
        OVERLOADED, "the user database on the node's machine isn't responding: try again later"));
  }
  // Nodes connect as clients to relay calls and to join, so only a ban of its certificate rejects a
  // node's connection. A ban of its name still applies to each call that it makes for itself.
  const bool is_banned =
      caller.is_node() && !caller.is_passed_on()
          ? access.is_banned_node(proof.principal)
          : access.node().table().rights_of(proof.principal).refuse_banned().has_value();
  if (is_banned) {
    ++access.call_stats().banned;
    audit(AuditEvent::kBanned, {.who = proof.principal.name,
                                .certificate = proof.principal.certificate,
                                .detail = "a connection"});
    kj::throwFatalException(rpc::refused_entry(
        base::ErrorCode::kPermissionDenied,
        fmt::format(
            "{} is banned from this cell: an administrator can find the rule with `lockctl acl ls`",
            proof.principal.name)));
  }
}

rpc::TlsMode tls_mode_of(const NodeAccess& access) {
  return access.gate() != nullptr ? access.gate()->mode() : rpc::TlsMode::kOff;
}

void fill_whoami(const Caller& caller, wire::Cell::WhoamiResults::Builder to) {
  rpc::Proof shown = caller.proof();
  std::erase_if(shown.principal.groups, base::is_certificate);
  rpc::fill_caller(shown, to.initCaller());
  to.setExpired(caller.is_expired());
}

}  // namespace holdfast::daemon
