// A4: keeps a ban from costing the cell its majority, since no leader would be left to lift it.
//
// The state machine can't judge this: only the daemons know the nodes' certificates. So the leader
// judges before it proposes, and counts the bans that it has proposed and not yet applied.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "lockcore/base/time.h"
#include "lockcore/locks/command.h"
#include "lockcore/locks/validate.h"

namespace holdfast::daemon {

class NodeAccess;

class NodeBans {
 public:
  // Whom the command bans; "": it enables the rules. Nothing: it can cut no node off.
  static std::optional<std::string> banned_by(const locks::Body& body);

  // Unless it is refused, the ban counts as under way until settle().
  locks::Refusal admit(const NodeAccess& access, const std::string& banned,
                       const base::Principal& by);
  void settle(const std::string& banned) { under_way_.erase(banned); }

 private:
  bool is_cut_off(const NodeAccess& access, const base::Principal& node) const;

  std::map<std::string, base::Instant> under_way_;  // as of banned_by(), and since when
};

}  // namespace holdfast::daemon
