#include "daemon/gate/audit.h"

#include <algorithm>
#include <array>
#include <utility>

#include "daemon/system/log.h"
#include "rpc/loop/boottime.h"

namespace holdfast::daemon {
namespace {

constexpr auto kAuditLineEvery = base::Duration::from_ms(1000);
constexpr size_t kMaxAuditDetailBytes = 1000;

// A token bucket stored as one timestamp: a burst of `at_once` lines, then one per kAuditLineEvery.
struct AuditRate {
  const char* name;
  int64_t at_once;
  base::Instant spent_until = {};
  uint64_t left_out = 0;

  bool take(base::Instant now) {
    const base::Instant until = std::max(spent_until, now) + kAuditLineEvery;
    if (until > now + kAuditLineEvery * at_once) return false;
    spent_until = until;
    return true;
  }
};

// In the order of AuditEvent. Rule changes get large bursts, since a script may make many at once.
std::array<AuditRate, 11> audit_rates = {{{"rule-set", 1000},
                                          {"rule-removed", 1000},
                                          {"rules-enabled", 100},
                                          {"rules-disabled", 100},
                                          {"release-forced", 100},
                                          {"lease-closed", 100},
                                          {"members-changed", 100},
                                          {"backup", 20},
                                          {"sql", 20},
                                          {"refused", 20},
                                          {"banned", 20}}};

std::string_view shortened_detail(std::string_view text) {
  if (text.size() <= kMaxAuditDetailBytes) return text;
  size_t size = kMaxAuditDetailBytes;
  while (size > 0 && (static_cast<unsigned char>(text[size]) & 0xc0) == 0x80) --size;
  return text.substr(0, size);
}

}  // namespace

void audit(AuditEvent event, const AuditFields& fields) {
  AuditRate& rate = audit_rates[static_cast<size_t>(event)];
  if (!rate.take(rpc::boottime_now())) {
    ++rate.left_out;
    return;
  }
  log_info("audit", {{"event", rate.name},
                     {"who", std::string(fields.who)},
                     {"name", std::string(fields.name)},
                     {"detail", std::string(shortened_detail(fields.detail))},
                     {"certificate", std::string(fields.certificate)},
                     {"left_out", std::to_string(std::exchange(rate.left_out, 0))}});
}

void audit_refusal(const base::Error& refusal) {
  AuditFields fields{.detail = refusal.message};
  for (const auto& [key, value] : refusal.detail) {
    if (key == "who") fields.who = value;
    if (key == "name") fields.name = value;
  }
  audit(AuditEvent::kRefused, fields);
}

void audit_left_out(base::Instant now) {
  for (AuditRate& rate : audit_rates) {
    // The earlier time leaves the newest token to audit(), whose lines report the count in a flood.
    if (rate.left_out == 0 || !rate.take(now - kAuditLineEvery)) continue;
    log_info("audit",
             {{"event", rate.name}, {"left_out", std::to_string(std::exchange(rate.left_out, 0))}});
  }
}

}  // namespace holdfast::daemon
