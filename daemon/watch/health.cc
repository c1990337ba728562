#include "daemon/watch/health.h"

#include <algorithm>

#include <fmt/format.h>

#include "lockcore/base/limits.h"

namespace holdfast::daemon {
namespace {

std::string leader_trouble(const node::Node& node, base::NodeId awaited_dialler) {
  const paxos::Replica& replica = node.replica();
  if (replica.founding() != base::FoundingState::kFounded) {
    return "the cell isn't founded yet: waiting for " + replica.waiting_for();
  }
  if (!replica.leader()) return "no leader is known: is a majority up and connected?";
  if (replica.role() == paxos::Role::kLeader && !node.active()) return "about to lead, not yet";
  if (!awaited_dialler) return "";
  return fmt::format("node {} has not dialled this node yet: it may still know an old address",
                     awaited_dialler.value);
}

std::string catch_up_trouble(const node::Node& node) {
  const paxos::Replica& replica = node.replica();
  if (const auto snapshot = replica.snapshot_progress()) {
    return fmt::format("receives a snapshot from node {}: {} of {} bytes", snapshot->source.value,
                       snapshot->stored, snapshot->total);
  }
  const uint64_t behind = replica.chosen_upto().value - node.table().meta().applied.value;
  if (behind <= base::kMaxPromotionLag) return "";
  return fmt::format("lags: {} slots are chosen and not applied here yet", behind);
}

std::string vote_trouble(const node::Node& node) {
  const auto through = node.replica().mending();
  if (!through) return "";
  return fmt::format("doesn't vote: mends damaged rows of its log, through slot {}",
                     through->value);
}

}  // namespace

std::vector<Check> readiness(const node::Node& node, base::NodeId awaited_dialler, bool has_room,
                             base::Instant now) {
  const bool stalled = node.replica().disk_stalled(now);
  return {{"leader", leader_trouble(node, awaited_dialler)},
          {"caught up", catch_up_trouble(node)},
          {"whole", vote_trouble(node)},
          {"disk", stalled ? "a write to the disk takes too long" : ""},
          {"room", has_room ? "" : "the disk is nearly full: nothing can be added"}};
}

HttpAnswer tell_checks(const std::vector<Check>& checks, bool verbose) {
  const bool well =
      std::ranges::all_of(checks, [](const Check& check) { return check.trouble.empty(); });
  HttpAnswer answer{well ? 200u : 503u, {}};
  for (const Check& check : checks) {
    if (verbose) {
      answer.body +=
          fmt::format("{}: {}\n", check.name, check.trouble.empty() ? "ok" : check.trouble);
    } else if (!check.trouble.empty()) {
      answer.body += check.trouble + "\n";
    }
  }
  if (answer.body.empty()) answer.body = "ok\n";
  return answer;
}

}  // namespace holdfast::daemon
