#include "daemon/watch/readiness.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "daemon/watch/sd_notify.h"
#include "rpc/loop/boottime.h"

namespace holdfast::daemon {

kj::Promise<void> report_readiness(kj::Timer& timer, NodeAccess& access, const Listeners& listeners,
                                   const std::string& told) {
  const std::vector<Verdict> found = judge(gather_facts(access));
  access.finding_log().update(found, rpc::boottime_now());
  const auto stops_clients = [](const Verdict& verdict) { return verdict.kind->stops_clients; };
  const bool listens = listeners.missing().empty();
  const bool serves = listens && std::ranges::none_of(found, stops_clients);
  std::vector<std::string> parts;
  if (!listens) parts.push_back("waiting to listen on " + listeners.missing());
  if (serves) parts.emplace_back("serving");
  for (const Verdict& verdict : found) parts.push_back(verdict.finding.message);
  std::string status = fmt::format("{}", fmt::join(parts, "; "));
  // A message may quote a peer, and the service manager would parse a second line as a command.
  std::ranges::replace(status, '\n', ' ');
  if (status != told) {
    const bool is_newly_ready = serves && !told.starts_with("serving");
    const bool has_arrived = notify_service_manager("STATUS=" + status) &&
                             (!is_newly_ready || notify_service_manager("READY=1"));
    if (!has_arrived) status.clear();  // so that the next iteration sends it again
  }
  return timer.afterDelay((serves ? 1'000 : 20) * kj::MILLISECONDS).then([&, status] {
    return report_readiness(timer, access, listeners, status);
  });
}

}  // namespace holdfast::daemon
