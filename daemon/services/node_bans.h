// A4: rejects a ban that would cost the cell its majority, leaving no leader to lift the ban.
//
// The state machine can't check this, because only the daemons know the nodes' certificates. So the
// leader checks before it proposes, and includes bans that it has proposed but not yet applied.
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
  // Returns whom the command bans, "" if it enables access rules, or nullopt if it does neither.
  static std::optional<std::string> banned_by(const locks::Body& body);

  // Checks a ban. If it is accepted, it counts as pending until settle().
  locks::Refusal admit(const NodeAccess& access, const std::string& banned,
                       const base::Principal& by);
  void settle(const std::string& banned) { under_way_.erase(banned); }

 private:
  bool is_cut_off(const NodeAccess& access, const base::Principal& node) const;

  std::map<std::string, base::Instant> under_way_;  // when each pending ban was admitted
};

}  // namespace holdfast::daemon
