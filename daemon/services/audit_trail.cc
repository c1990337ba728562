#include "daemon/services/audit_trail.h"

#include <algorithm>
#include <optional>
#include <string_view>

#include "daemon/gate/audit.h"
#include "rpc/loop/boottime.h"

namespace holdfast::daemon {
namespace {

std::optional<AuditEvent> audit_event_of(const base::EventRow& event) {
  const std::string_view cause = event.cause;
  switch (event.type) {
    case base::EventType::kForce: return AuditEvent::kReleaseForced;
    case base::EventType::kDelay:
      return cause == "ended" ? std::optional(AuditEvent::kReleaseForced) : std::nullopt;
    case base::EventType::kMember: return AuditEvent::kMembersChanged;
    case base::EventType::kLeaseClose:
      return event.is_by_other ? std::optional(AuditEvent::kLeaseClosed) : std::nullopt;
    case base::EventType::kPolicy:
      if (cause == "rule") return AuditEvent::kRuleSet;
      if (cause == "rule-end") return AuditEvent::kRuleRemoved;
      if (cause == "rules-on") return AuditEvent::kRulesEnabled;
      if (cause == "rules-off") return AuditEvent::kRulesDisabled;
      return std::nullopt;
    default: return std::nullopt;
  }
}

}  // namespace

void AuditTrail::look(const locks::LockTable& table) {
  audit_left_out(rpc::boottime_now());
  if (table.meta().revision == seen_) return;
  table.visit_events(std::max(seen_, table.events_floor()), [](const base::EventRow& event) {
    const std::optional<AuditEvent> kind = audit_event_of(event);
    if (!kind) return true;
    AuditFields fields{.name = event.name, .detail = event.note};
    // In other events the owner is the holder, and the note names the caller.
    if ((event.type == base::EventType::kPolicy || event.type == base::EventType::kMember) &&
        event.owner != nullptr) {
      fields.who = event.owner->proven.name;
      fields.certificate = event.owner->proven.certificate;
    }
    audit(*kind, fields);
    return true;
  });
  seen_ = table.meta().revision;
}

}  // namespace holdfast::daemon
