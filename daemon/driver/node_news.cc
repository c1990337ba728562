#include "daemon/driver/node_news.h"

#include <fmt/format.h>

#include <utility>

#include "daemon/system/log.h"
#include "lockcore/base/ballot_text.h"
#include "lockcore/paxos/text.h"

namespace holdfast::daemon {

void tell_notices(const node::Effects& fx) {
  for (const paxos::Notice& notice : fx.paxos.notices) {
    using Level = paxos::Notice::Level;
    const LogLevel level = notice.level == Level::kInfo      ? LogLevel::kInfo
                           : notice.level == Level::kWarning ? LogLevel::kWarn
                                                             : LogLevel::kError;
    if (notice.event == nullptr) {
      log(level, notice.text);
    } else {
      log(level, notice.text, {{"event", notice.event}});
    }
  }
}

void NodeNews::tell_role(const node::Node& node, const node::Effects& fx) {
  const paxos::Replica& replica = node.replica();
  const bool was_handing_over = std::exchange(is_handing_over_, replica.handing_over().has_value());
  if (!fx.stepped_down && !fx.paxos.role_changed && !fx.became_active) return;
  if (replica.leader() && last_led_.node && last_led_.node != replica.leader()) ++new_leaders_;
  if (replica.leader() && std::exchange(last_led_, replica.ballot()) != replica.ballot())
    ++leader_changes_;
  const std::string ballot = base::ballot_text(replica.ballot());
  if (fx.stepped_down) {
    // If a fault interrupted the transfer, the replica has warned of it.
    const LogLevel level = was_handing_over ? LogLevel::kInfo : LogLevel::kWarn;
    log(level, "no longer leading", {{"ballot", ballot}});
  }
  if (fx.paxos.role_changed) {
    std::string role =
        fmt::format("{} {} {}", paxos::role_name(replica.role()), ballot, replica.leader().value);
    if (role != told_role_) {
      told_role_ = std::move(role);
      log_info("role", {{"role", paxos::role_name(replica.role())},
                        {"ballot", ballot},
                        {"leader", std::to_string(replica.leader().value)}});
    }
  }
  // Late answers and a higher ballot may arrive in one turn, which then has both news.
  if (fx.became_active && node.active()) {
    log_info("leading", {{"ballot", ballot},
                         {"applied", std::to_string(node.table().meta().applied.value)},
                         {"leases", std::to_string(node.table().counts().leases)}});
  }
}

void NodeNews::tell_founding(const paxos::Replica& replica, bool is_joining) {
  if (told_founded_) return;
  if (replica.founding() == base::FoundingState::kFounded) {
    told_founded_ = true;
    log_info("member of a founded cell",
             {{"cell", fmt::format("{:016x}", replica.config().cell.value)},
              {"members", paxos::cluster_text(replica.config().members)}});
    return;
  }
  std::string waiting_for = replica.waiting_for();
  if (waiting_for.empty() || waiting_for == told_waiting_for_) return;
  const std::string what = is_joining ? "this node is joining a cell" : "founding the cell";
  log_info(what + ": waiting", {{"for", waiting_for}});
  told_waiting_for_ = std::move(waiting_for);
}

}  // namespace holdfast::daemon
