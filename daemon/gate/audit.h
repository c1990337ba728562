// The audit log: lines with the message "audit" in the daemon's log (docs/access.md). Under load,
// such events are soon trimmed from the cell's history, but they stay in this log.
//
// Each kind of event has its own rate limit, so a flood of one kind can't hide another. Call these
// functions only on the event loop's thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "lockcore/base/error.h"
#include "lockcore/base/time.h"

namespace holdfast::daemon {

enum class AuditEvent : uint8_t {
  kRuleSet,
  kRuleRemoved,
  kRulesEnabled,
  kRulesDisabled,
  kReleaseForced,
  kLeaseClosed,
  kMembersChanged,
  kBackup,
  kSql,
  kRefused,
  kBanned,
};

struct AuditFields {
  std::string_view who = {};  // the authenticated identity
  std::string_view certificate = {};
  std::string_view name = {};  // of a lock, or a prefix
  std::string_view detail = {};
};

void audit(AuditEvent event, const AuditFields& fields);
// Audits a call that was rejected because of the caller's identity.
void audit_refusal(const base::Error& refusal);
// Logs the number of suppressed lines, for each kind of event whose rate limit allows a line again.
void audit_left_out(base::Instant now);

}  // namespace holdfast::daemon
