// /metrics: what this node knows and has counted, for Prometheus (docs/monitor.md). All of it is
// read from plain counters when somebody asks.
#pragma once

#include <string>

#include "daemon/driver/driver.h"
#include "daemon/watch/metric_page.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {

class Metrics {
 public:
  static constexpr const char* kType = "text/plain; version=0.0.4; charset=utf-8";

  // Both must outlive it.
  Metrics(const Driver& driver, const rpc::Server& server);

  std::string text(const Facts& facts) const;

 private:
  void add_consensus(MetricPage& page) const;
  void add_speed(MetricPage& page) const;
  void add_peers(MetricPage& page) const;
  void add_locks(MetricPage& page) const;
  void add_clients(MetricPage& page) const;
  void add_storage(MetricPage& page) const;
  void add_tls(MetricPage& page, const TlsFacts& tls, const std::vector<Verdict>& found) const;
  void add_trouble(MetricPage& page) const;

  const Driver& driver_;
  const rpc::Server& server_;
};

}  // namespace holdfast::daemon
