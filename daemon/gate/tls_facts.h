// A node's TLS and access control state, as plain data for its status and its findings.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/time.h"
#include "rpc/proof.h"

namespace holdfast::daemon {

struct TlsFacts {
  struct PlainHost {
    std::string host;
    size_t connections = 0;  // currently open
    base::Duration age;      // since the host last had an open connection
  };
  rpc::TlsMode mode = rpc::TlsMode::kOff;
  bool listens_beyond_loopback = false;
  bool has_rules = false;
  bool lacks_setting = false;  // see Config::lacks_tls_setting
  int64_t expires_ms = 0;  // wall time when the certificate or its CA expires; 0: no certificate
  bool files_are_faulty = false;
  std::vector<PlainHost> plain_hosts;                  // only while TLS is optional
  std::vector<std::pair<int64_t, int64_t>> lifetimes;  // see rpc::TlsContext
};

}  // namespace holdfast::daemon
