// Who makes the calls on a capability: the other side of a connection, or a client for which
// another node passes calls on (A3).
#pragma once

#include <utility>

#include "daemon/system/wall_clock.h"
#include "lockcore/base/principal.h"
#include "rpc/proof.h"

namespace holdfast::daemon {

class Caller {
 public:
  explicit Caller(rpc::Proof proof = {}, bool is_passed_on = false)
      : proof_(std::move(proof)), is_passed_on_(is_passed_on) {}

  // As of now: a certificate may run out while its connection lasts.
  base::Principal principal() const {
    base::Principal principal = proof_.principal;
    // A11: a node's certificate works beyond its end.
    principal.expired = proof_.expires_ms != 0 && !is_node() &&
                        static_cast<int64_t>(wall_clock_ms()) > proof_.expires_ms;
    return principal;
  }
  bool is_node() const { return proof_.is_node(); }
  bool is_passed_on() const { return is_passed_on_; }
  const rpc::Proof& proof() const { return proof_; }

 private:
  const rpc::Proof proof_;
  const bool is_passed_on_;
};

}  // namespace holdfast::daemon
