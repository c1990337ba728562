// The identity behind the calls on a capability: the other end of a connection, or a client whose
// calls another node relays (A3).
#pragma once

#include <string>
#include <utility>

#include "daemon/system/wall_clock.h"
#include "lockcore/base/principal.h"
#include "lockcore/locks/rule_table.h"
#include "rpc/manual.h"
#include "rpc/proof.h"

namespace holdfast::daemon {

class Caller {
 public:
  explicit Caller(rpc::Proof proof = {}, bool is_passed_on = false)
      : proof_(std::move(proof)), is_passed_on_(is_passed_on) {}

  // Computed on each use: a certificate may expire on an open connection, and the rules may change.
  base::Principal principal(const locks::RuleTable& rules) const {
    base::Principal principal = proof_.principal;
    principal.expired = is_expired();
    // A4: a certificate can have several fingerprints. Use the one that an access rule names.
    for (std::string& form : principal.groups) {
      if (!base::is_certificate(form) || rules.names(principal.certificate)) continue;
      if (rules.names(form)) std::swap(form, principal.certificate);
    }
    return principal;
  }
  // A11: a node's certificate is never treated as expired.
  bool is_expired() const {
    return proof_.expires_ms != 0 && !is_node() &&
           static_cast<int64_t>(wall_clock_ms()) > proof_.expires_ms;
  }
  bool is_node() const { return proof_.is_node(); }
  bool is_passed_on() const { return is_passed_on_; }
  const rpc::Proof& proof() const { return proof_; }

 private:
  const rpc::Proof proof_;
  const bool is_passed_on_;
};

// The state machine knows only that a caller's credentials have expired. If the CA is the cause,
// reword the error, because a new certificate from that CA would not help.
inline void blame_expired_ca(base::Error& error) {
  if (error.code != base::ErrorCode::kUnauthenticated) return;
  error.message =
      "the CA that signed this client's certificate has expired, so the client can keep and "
      "release its locks, but can't acquire new ones. Replace the CA: see " +
      rpc::manual_page("security.md");
}

}  // namespace holdfast::daemon
