// Who did what: lines of the log with the message "audit" (docs/access.md). Load pushes such events
// out of the cell's history, but not out of the log.
//
// Each event has a rate of its own, so a flood of one kind hides no other. Only the loop's thread
// may call these.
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
  std::string_view who = {};  // the proven name
  std::string_view certificate = {};
  std::string_view name = {};  // of a lock, or a prefix
  std::string_view detail = {};
};

void audit(AuditEvent event, const AuditFields& fields);
// Of a call that was refused for who made it.
void audit_refusal(const base::Error& refusal);
// Says how many lines were left out, of each event whose rate allows a line again.
void audit_left_out(base::Instant now);

}  // namespace holdfast::daemon
