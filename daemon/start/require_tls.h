// Stops a node from requiring TLS while a member has TLS off, which would disconnect them (A10).
#pragma once

#include <stdexcept>
#include <vector>

#include "daemon/config/config.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

class TlsStepSkipped : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// With tls = required, probes the other nodes, and throws TlsStepSkipped if one responds in
// plaintext. Once the check has passed, later starts skip it while tls stays required, so that
// turning TLS off on one node by mistake can't keep the others from starting.
void check_others_speak_tls(rpc::EventLoop& loop, const Config& config,
                            const std::vector<rpc::Address>& others);

}  // namespace holdfast::daemon
