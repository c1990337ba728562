// A node must not begin to require TLS while a member has none: they would lose each other (A10).
#pragma once

#include <stdexcept>
#include <vector>

#include "daemon/config/config.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

class TlsStepSkipped : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// Asks the other nodes at the first start with tls = required, and throws TlsStepSkipped if one
// answers without TLS. Later starts ask nobody: one node that is set back by mistake must not keep
// the others from starting.
void check_others_speak_tls(rpc::EventLoop& loop, const Config& config,
                            const std::vector<rpc::Address>& others);

}  // namespace holdfast::daemon
