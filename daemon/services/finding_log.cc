#include "daemon/services/finding_log.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

namespace holdfast::daemon {
namespace {

// Every start and election briefly leaves a node without a leader, which isn't worth logging.
constexpr auto kUsualElection = base::Duration::from_ms(3'000);

LogLevel level_of(const Verdict& verdict) {
  if (verdict.kind->is_error) return LogLevel::kError;
  if (verdict.kind->always_warns) return LogLevel::kWarn;
  return verdict.finding.severity == rpc::severity::kNote ? LogLevel::kInfo : LogLevel::kWarn;
}

}  // namespace

void FindingLog::update(const std::vector<Verdict>& found, base::Instant now) {
  std::map<std::string, Seen> before = std::exchange(seen_, {});
  for (const Verdict& verdict : found) {
    const Finding& finding = verdict.finding;
    const std::string key = fmt::format("{} {} {} {}", finding.code, finding.severity, finding.node,
                                        verdict.peer.value);
    seen_.insert(before.extract(key));
    Seen& seen = seen_.try_emplace(key, Seen{verdict.kind, now}).first->second;
    const bool is_early = verdict.kind->stops_clients && now - seen.since < kUsualElection;
    if (seen.is_logged || is_early || !flapping_.admit(key, now)) continue;
    seen.is_logged = true;
    log(level_of(verdict), finding.message,
        {{"event", finding.code}, {"severity", finding.severity}, {"advice", finding.advice}});
  }
  for (const auto& [key, gone] : before) {
    // Don't log a finding as resolved if it got worse, such as a low disk that is now nearly full.
    const bool is_replaced = std::ranges::any_of(found, [&gone = gone](const Verdict& verdict) {
      return gone.kind->ended != nullptr && verdict.kind->is_error &&
             verdict.kind->ended == gone.kind->ended;
    });
    if (!gone.is_logged || is_replaced) continue;
    log_info(gone.kind->ended != nullptr ? gone.kind->ended : "finding resolved",
             {{"ended", gone.kind->code}});
  }
}

}  // namespace holdfast::daemon
