#include "daemon/services/findings.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "lockcore/base/limits.h"
#include "lockcore/base/restore_wait.h"
#include "lockcore/paxos/text.h"
#include "rpc/manual.h"
#include "rpc/results/redundancy.h"
#include "rpc/tls/certificate.h"

namespace holdfast::daemon {
namespace {

using rpc::severity::kCritical;
using rpc::severity::kNote;
using rpc::severity::kWarning;

// A node queries each peer once per election timeout. The gap between these two limits ensures that
// a node that has just stopped doesn't count as up on one peer and as down on another.
constexpr int64_t kHeardWithinElections = 2;
constexpr int64_t kLinkDownElections = 4;
// The minimum duration of a reported fault. A busy machine can pause for longer than the timeouts.
constexpr auto kLeastTrouble = base::Duration::from_ms(3'000);
// Lag is reported this much later than a failed link, so that a stopped node doesn't seem to lag.
constexpr auto kLagBeyondLinkDown = base::Duration::from_ms(1'000);
// After this many outages, a link counts as down until it has stayed up for kSteadyLink.
constexpr size_t kTooManyOutages = 3;
constexpr auto kSteadyLink = base::Duration::from_ms(20'000);
// The time allowed between `member add` and the start of the new node.
constexpr auto kTimeToJoin = base::Duration::from_ms(600'000);
// A disk whose typical write takes this long is reported as slow.
constexpr auto kSlowWrite = base::Duration::from_ms(50);
// A write to state.db gets this long, because it may be large, and grants don't wait for it.
constexpr auto kStalledRecord = base::Duration::from_ms(10'000);
constexpr size_t kTooManyCrashes = 3;

constexpr const char* kRoomAgain = "there is room on the disk again";
constexpr auto kInDiskTrouble = FindingKind::Field::kDiskTrouble;
constexpr auto kInAccessWarnings = FindingKind::Field::kAccessWarnings;

class Verdicts {
 public:
  explicit Verdicts(base::NodeId self) : self_(self) {}

  // Reports a fault that can't be attributed to a single node.
  Verdict& of_cell(const FindingKind& kind, std::string message, std::string advice) {
    if (message.ends_with(rpc::kBanRefusal)) advice = rpc::banned_node_advice();
    return all.emplace_back(
        Verdict{&kind, {kind.code, kind.severity, 0, std::move(message), std::move(advice)}});
  }
  // Reports a fault of this node. The message is the node's name followed by `text`.
  void of_node(const FindingKind& kind, std::string_view text, std::string advice) {
    of_member(self_, kind, text, std::move(advice));
  }
  Verdict& of_member(base::NodeId id, const FindingKind& kind, std::string_view text,
                     std::string advice) {
    Verdict& verdict = of_cell(kind, fmt::format("{} {}", rpc::finding_subject(id.value), text),
                               std::move(advice));
    verdict.finding.node = id.value;
    return verdict;
  }

  std::vector<Verdict> all;

 private:
  const base::NodeId self_;
};

int64_t whole_seconds(base::Duration time) {
  return time.ms_floor() / 1000;
}

base::Duration longest_silence(const Facts& facts) {
  return std::max(facts.election * kLinkDownElections, kLeastTrouble);
}

base::Duration longest_lag(const Facts& facts) {
  return longest_silence(facts) + kLagBeyondLinkDown;
}

bool keeps_failing(const LinkFacts& link) {
  return link.outages >= kTooManyOutages && link.up_for < kSteadyLink;
}

// While its link is down, a member counts as lagging only if it lagged at its last response.
bool lags(const Facts& facts, const LinkFacts& link) {
  const base::Duration excused = is_down(facts, link) ? link.silent_for : base::Duration{};
  return link.behind_for - excused > longest_lag(facts);
}

bool has_other_voters(const Facts& facts) {
  return std::ranges::any_of(facts.links, [](const LinkFacts& link) { return link.member.voter; });
}

bool is_disk_stalled(const Facts& facts) {
  const DiskFacts& disk = facts.disk;
  // On a slow disk, any write that queues behind another may exceed the replica's stall timeout.
  const bool is_only_slow = disk.usual_write >= kSlowWrite && disk.writing_for <= kLeastTrouble;
  return (disk.is_stalled && !is_only_slow) || disk.recording_for > kStalledRecord ||
         disk.probing_for > std::max(facts.election, kLeastTrouble);
}

// -- the cell -------------------------------------------------------------------------------------

constexpr FindingKind kNotFounded{.code = "not_founded",
                                  .severity = kWarning,
                                  .fails = "leader",
                                  .stops_clients = true,
                                  .costs_vote = true};
constexpr FindingKind kNoLeader{.code = "no_leader",
                                .severity = kCritical,
                                .fails = "leader",
                                .stops_clients = true,
                                .costs_vote = true};
constexpr FindingKind kNoCommits{.code = "no_commits", .severity = kCritical, .fails = "leader"};
constexpr FindingKind kTwoCells{.code = "two_cells", .severity = kCritical};

std::string no_leader_text(const Facts& facts) {
  std::vector<std::string> missed;
  for (const LinkFacts& link : facts.links) {
    if (link.why_away.starts_with(paxos::kRefusedPrefix) &&
        link.why_away.ends_with(rpc::kBanRefusal)) {
      return "reaches no leader, and is " + link.why_away;
    }
    if (!link.member.voter || (link.view.connected && !is_down(facts, link))) continue;
    missed.push_back(fmt::format("node {} ({})", link.member.id.value, link.member.address));
  }
  if (missed.empty()) return "reaches no leader, and is waiting for an election";
  return fmt::format("reaches no leader, and is waiting for {}; the other nodes may still serve",
                     fmt::join(missed, ", "));
}

std::string joining_advice(const Facts& facts) {
  if (facts.is_id_in_use) {
    return fmt::format(
        "The cell already has a node {}. If that node has lost its data, replace it under a new "
        "ID: see membership.md or {}. Otherwise, see the node's log for the reason.",
        facts.self.value, rpc::manual_page("kubernetes.md"));
  }
  return fmt::format(
      "If the node is new and the cell has access rules, run `lockctl member add {}={}` as an "
      "administrator. Otherwise, see the node's log for the reason.",
      facts.self.value, facts.address);
}

void judge_leader(const Facts& facts, Verdicts& out) {
  if (!facts.is_founded && facts.is_joining) {
    out.of_node(kNotFounded, "has not joined its cell yet: waiting for " + facts.waiting_for,
                joining_advice(facts));
  } else if (!facts.is_founded) {
    out.of_node(kNotFounded,
                "is in a cell that isn't founded yet: waiting for " + facts.waiting_for,
                "To bootstrap a new cell, start all of its nodes with the same `cluster` setting.");
  } else if (!facts.has_leader) {
    out.of_node(kNoLeader, no_leader_text(facts),
                "Check the other nodes with `lockctl status`. Start those that are down, and "
                "repair the network between them. Don't force a new cell while they may be up.");
  } else if (facts.uncommitted_for > std::max(facts.election * 2, kLeastTrouble)) {
    out.of_cell(kNoCommits,
                fmt::format("the cell has committed nothing for {} s, and grants no locks",
                            whole_seconds(facts.uncommitted_for)),
                "A majority of the voters can't write to disk. Repair their disks. Don't stop any "
                "other node: the leader still renews leases.");
  }
  if (facts.other_cell) {
    out.of_cell(kTwoCells,
                fmt::format("there are two cells, which grant the same locks: node {} of cell "
                            "{:016x} is in contact with a node of cell {:016x}",
                            facts.self.value, facts.config.cell.value, facts.other_cell.value),
                "Stop the nodes of the unintended cell. Their addresses are in the node's log.");
  }
}

constexpr FindingKind kNoRedundancy{.code = "no_redundancy", .severity = kWarning};

void judge_members(const Facts& facts, Verdicts& out) {
  if (!facts.leads_in) return;  // a follower may not know the newest members yet
  std::vector<Member> members;
  members.reserve(facts.config.members.size());
  for (const base::Member& member : facts.config.members) {
    members.push_back({member.id.value, member.address, member.voter});
  }
  if (const auto lack = rpc::lack_of_redundancy(members)) {
    out.of_cell(kNoRedundancy, lack->message, lack->advice);
  }
}

constexpr FindingKind kUpgradeUnfinished{.code = "upgrade_unfinished", .severity = kNote};

void judge_level(const Facts& facts, Verdicts& out) {
  if (facts.level <= facts.config.level) return;
  base::FeatureLevel oldest = facts.level;
  for (const LinkFacts& link : facts.links) oldest = std::min(oldest, link.view.level);
  if (oldest > facts.config.level) {
    out.of_cell(
        kUpgradeUnfinished,
        fmt::format("the upgrade isn't finished: all nodes support feature level {}", oldest.value),
        "Run `lockctl member upgrade` to enable the new level. You can't roll back afterwards.");
  } else {
    out.of_cell(
        kUpgradeUnfinished,
        fmt::format("the cell is being upgraded: not all nodes support feature level {} yet",
                    facts.config.level.value + 1),
        "Upgrade the remaining nodes, one at a time.");
  }
}

constexpr FindingKind kRestoreWait{.code = "restore_wait", .severity = kNote};

void judge_restore_wait(const Facts& facts, Verdicts& out) {
  if (!facts.restore_wait_left_ms) return;
  out.of_cell(kRestoreWait,
              "no locks are granted: " + base::restore_wait_text(*facts.restore_wait_left_ms),
              base::restore_wait_advice());
}

// -- links ----------------------------------------------------------------------------------------

constexpr FindingKind kLinkDown{.code = "link_down", .severity = kWarning};
constexpr FindingKind kNodeRefused{.code = "node_refused", .severity = kWarning};
// Only a note, since both addresses may work. cell_status.cc warns if the old one doesn't respond.
constexpr FindingKind kNodeMoved{.code = "node_moved", .severity = kNote};
constexpr FindingKind kNotDialled{.code = "not_dialled", .severity = kNote, .fails = "leader"};

// A node without a leader reports this too, because the leader may be the peer that it refuses.
void judge_versions(const Facts& facts, Verdicts& out) {
  for (const LinkFacts& link : facts.links) {
    if (link.refused_version.empty()) continue;
    const base::NodeId peer = link.member.id;
    const std::string first =
        facts.has_leader ? "" : fmt::format("on node {} first, and then ", facts.self.value);
    out.of_member(peer, kNodeRefused,
                  fmt::format("runs Holdfast {}, which is too old: upgrade through {}",
                              link.refused_version, kOldestPeerRelease),
                  fmt::format("Install {} {}on node {}: see {}.", kOldestPeerRelease, first,
                              peer.value, rpc::manual_page("upgrade.md")))
        .peer = peer;
  }
}

void judge_links(const Facts& facts, Verdicts& out) {
  for (const LinkFacts& link : facts.links) {
    if (!link.refused_version.empty()) continue;  // judge_versions() reports it
    const base::NodeId peer = link.member.id;
    if (!link.moved_to.empty()) {
      out.of_member(peer, kNodeMoved,
                    fmt::format("has moved: it answers at {}, but its registered address is {}",
                                link.moved_to, link.member.address),
                    fmt::format("Register the new address with `lockctl member update {}={}`.",
                                peer.value, link.moved_to));
    }
    // Nodes briefly reject each other during a join or a bootstrap, which is not a fault.
    const bool is_silent = is_down(facts, link);
    if (is_silent && !link.view.refusal.empty()) {
      out.of_member(peer, kNodeRefused, "is away: refused: " + link.view.refusal,
                    "Fix the cause of the refusal. If the node has lost its data, replace it under "
                    "a new ID: see " +
                        rpc::manual_page("membership.md") + ".")
          .peer = peer;
    } else if (is_silent || keeps_failing(link)) {
      std::string why = link.why_away.empty() ? "no messages are arriving" : link.why_away;
      if (!is_silent) why = fmt::format("it keeps disconnecting ({} times so far)", link.outages);
      out.of_cell(
             kLinkDown,
             fmt::format("the link between node {} and node {} is down: {}", facts.self.value,
                         peer.value, why),
             fmt::format("If node {} is up, repair the network or the firewall between the two. "
                         "Its address is {}.",
                         peer.value, link.member.address))
          .peer = peer;
    }
  }
  if (!facts.awaited_dialler) return;
  out.of_node(
      kNotDialled,
      fmt::format("has just started, and node {} has not dialled it yet",
                  facts.awaited_dialler.value),
      "Wait before you stop another node: the peer may still be using this node's old address.");
}

constexpr FindingKind kLagging{
    .code = "lagging", .severity = kWarning, .fails = "caught up", .costs_vote = true};
// The leader reports this about another member, so its own readiness is unaffected.
constexpr FindingKind kMemberLagging{.code = "lagging", .severity = kWarning};

constexpr const char* kLagAdvice =
    "Don't stop another node until the lagging node has caught up. If the lag "
    "doesn't shrink, that node's disk or network is too slow, or the network "
    "drops large packets: check the MTU.";

std::string lag_text(uint64_t slots, base::Duration behind_for) {
  return fmt::format("lags by {} log entries ({} s)", slots, whole_seconds(behind_for));
}

// The leader reports a member's lag, because a node that receives no entries can't notice it.
void judge_lag_of_others(const Facts& facts, Verdicts& out) {
  for (const LinkFacts& link : facts.links) {
    if (!lags(facts, link)) continue;
    const uint64_t slots = facts.chosen.value - std::min(facts.chosen, link.view.applied).value;
    out.of_member(link.member.id, kMemberLagging, lag_text(slots, link.behind_for), kLagAdvice);
  }
}

void judge_lag(const Facts& facts, Verdicts& out) {
  if (facts.mends_through || is_disk_stalled(facts)) return;  // the cause has its own finding
  const uint64_t slots = facts.chosen.value - facts.applied.value;
  if (facts.snapshot) {
    out.of_node(
        kLagging,
        fmt::format("is receiving a snapshot from node {}: {} of {} bytes",
                    facts.snapshot->source.value, facts.snapshot->stored, facts.snapshot->total),
        kLagAdvice);
  } else if (slots > base::kMaxPromotionLag || facts.behind_for > longest_lag(facts)) {
    out.of_node(kLagging, lag_text(slots, facts.behind_for), kLagAdvice);
  }
}

// -- the disk -------------------------------------------------------------------------------------

constexpr FindingKind kDiskStalled{.code = "disk_stalled",
                                   .severity = kCritical,
                                   .fails = "disk",
                                   .costs_vote = true,
                                   .field = kInDiskTrouble};
constexpr FindingKind kDiskUnwritable{.code = "disk_unwritable",
                                      .severity = kCritical,
                                      .fails = "disk",
                                      .costs_vote = true,
                                      .field = kInDiskTrouble};
constexpr FindingKind kDiskSlow{.code = "disk_slow", .severity = kWarning, .field = kInDiskTrouble};
constexpr FindingKind kDiskTooSlow{
    .code = "disk_slow", .severity = kWarning, .costs_vote = true, .field = kInDiskTrouble};
// The node stays ready: all disks of a cell fill up together, and their nodes still renew leases.
constexpr FindingKind kDiskNearlyFull{.code = "disk_nearly_full",
                                      .severity = kCritical,
                                      .costs_vote = true,
                                      .is_error = true,
                                      .ended = kRoomAgain,
                                      .field = kInDiskTrouble};
constexpr FindingKind kDiskLow{
    .code = "disk_low", .severity = kWarning, .ended = kRoomAgain, .field = kInDiskTrouble};

void judge_disk(const Facts& facts, Verdicts& out) {
  const DiskFacts& disk = facts.disk;
  if (is_disk_stalled(facts)) {
    out.of_node(
        kDiskStalled,
        fmt::format(
            "has a stalled disk: a write to the disk takes too long, {} s so far",
            whole_seconds(std::max({disk.writing_for, disk.recording_for, disk.probing_for}))),
        "Repair the disk or its volume; the node then resumes automatically. Until then, don't "
        "stop any other node.");
  } else if (!disk.probe_error.empty()) {
    out.of_node(kDiskUnwritable, "can't write to its disk: " + disk.probe_error,
                "The node will exit at the next write. Repair the disk or its file system. Until "
                "then, don't stop any other node.");
  } else if (disk.usual_write >= kSlowWrite) {
    out.of_node(
        disk.usual_write >= kTooSlowWrite ? kDiskTooSlow : kDiskSlow,
        fmt::format("has a disk that is slow: a write takes {} ms", disk.usual_write.ms_floor()),
        "Take other load off that disk, or move the data directory to a faster one.");
  }
  const std::string left = disk.space.size == 0
                               ? ""
                               : fmt::format(" ({} MB of {} MB free)", disk.space.free / 1'000'000,
                                             disk.space.size / 1'000'000);
  // The history includes the keys' current values, hence the factor 2. Under 1 MB is negligible.
  const char* const advice =
      disk.space.history > std::max<uint64_t>(2 * facts.counts.key_bytes, 1'000'000)
          ? "Free up space on that disk, or enlarge it. The history uses more space than the keys: "
            "it keeps their old values for up to 7 days, even after they are deleted."
          : "Free up space on that disk, enlarge it, or delete keys.";
  if (disk.space.is_short) {
    out.of_node(kDiskNearlyFull, "has a disk that is nearly full: nothing can be added" + left,
                advice);
  } else if (disk.space.is_low) {
    out.of_node(kDiskLow, "is running low on space as its disk fills up" + left, advice);
  }
}

constexpr FindingKind kLogDamaged{.code = "damage_found", .severity = kWarning};
constexpr FindingKind kStateDamaged{
    .code = "damage_found", .severity = kCritical, .fails = "whole"};
// The node stays ready: it still serves, and a probe must not get it restarted.
constexpr FindingKind kOnlyStateDamaged{.code = "damage_found", .severity = kCritical};
constexpr FindingKind kMending{
    .code = "mending", .severity = kWarning, .fails = "whole", .costs_vote = true};
constexpr FindingKind kDamageRepaired{.code = "damage_repaired", .severity = kNote};

void judge_damage(const Facts& facts, Verdicts& out) {
  const DiskFacts& disk = facts.disk;
  const std::string what = disk.damage.empty() ? "" : ": " + disk.damage;
  if (disk.state_is_damaged && !has_other_voters(facts)) {
    out.of_node(kOnlyStateDamaged, "has a damaged state.db, and no other voter to repair it" + what,
                "Don't restart it: it is serving from memory, and won't start again. Let running "
                "jobs finish, then restore the latest backup: see " +
                    rpc::manual_page("backup.md") + ".");
  } else if (disk.state_is_damaged) {
    out.of_node(kStateDamaged, "has a damaged state.db" + what,
                "The node repairs itself once the other voters form a majority without it, so keep "
                "them running. In a two-node cell, restart the damaged node.");
  } else if (!disk.damage.empty()) {
    out.of_node(kLogDamaged, "has found corrupt rows in log.db" + what,
                "The node repairs its log automatically, by rewriting or discarding the "
                "corrupt rows. Run `lockctl check --deep` to confirm the repair. If the "
                "corruption recurs, replace the disk.");
  } else if (disk.damaged != 0 && !facts.mends_through) {
    out.of_node(
        kDamageRepaired, "has found corrupt data since its start, and has repaired it",
        "The node's log messages say what was corrupt. Check the machine's disk and memory.");
  }
  if (!facts.mends_through) return;
  out.of_node(kMending,
              fmt::format("has damaged data, and can't vote until the other nodes have repaired "
                          "its log through slot {}",
                          facts.mends_through->value),
              "Start all other nodes, and keep them running until the repair is complete.");
}

// -- the machine ----------------------------------------------------------------------------------

constexpr FindingKind kClockWrong{.code = "clock_wrong", .severity = kWarning};
constexpr FindingKind kClocksDiffer{.code = "clocks_differ", .severity = kWarning};
constexpr FindingKind kWallClocksDiffer{.code = "wall_clocks_differ", .severity = kWarning};
constexpr FindingKind kTimersDiffer{.code = "timers_differ", .severity = kWarning};

void judge_clocks(const Facts& facts, Verdicts& out) {
  const paxos::Replica::ClockView& clock = facts.clock;
  if (clock.verdict == paxos::ClockVerdict::kOdd) {
    out.of_node(kClockWrong, "doesn't lead, its clock is wrong: " + clock.trouble,
                "Repair the clock source of its machine, or move the node to another machine.");
  } else if (clock.verdict == paxos::ClockVerdict::kDisputed) {
    out.of_cell(kClocksDiffer,
                fmt::format("clock rates differ: compared with the clock of node {}, {}",
                            facts.self.value, clock.trouble),
                "Compare each machine's clock with a reliable time source, and repair the one that "
                "drifts.");
  }
  if (!clock.wall_trouble.empty()) {
    out.of_cell(
        kWallClocksDiffer,
        fmt::format("wall clocks differ: by that of node {}, {}", facts.self.value,
                    clock.wall_trouble),
        "Synchronize the clocks with NTP. Timestamps, certificates and restores depend on them.");
  }
  if (facts.timer_trouble.empty()) return;
  out.of_cell(kTimersDiffer, "timers don't fit: " + facts.timer_trouble,
              "Give all nodes the same --heartbeat and --election.");
}

constexpr FindingKind kRestarting{.code = "restarting", .severity = kWarning};

void judge_starts(const Facts& facts, Verdicts& out) {
  const auto [starts, crashes] = facts.starts;
  if (crashes < kTooManyCrashes) return;
  out.of_node(kRestarting,
              fmt::format("keeps restarting: {} starts in {} minutes, {} of them after a crash",
                          starts, whole_seconds(kStartWindow) / 60, crashes),
              "Look for the cause in the node's log, in the kernel log (out of memory), or in a "
              "failing liveness probe. This finding clears once those starts are ten minutes old.");
}

// A node at its connection limit would serve no new client if it became the leader.
constexpr FindingKind kConnectionsFull{
    .code = "connections_full", .severity = kCritical, .costs_vote = true};

void judge_connections(const Facts& facts, Verdicts& out) {
  if (facts.full_at == 0) return;
  out.of_node(
      kConnectionsFull,
      fmt::format("refuses new clients: it is at its limit of {} connections", facts.full_at),
      rpc::kFullNodeAdvice);
}

// -- protection -----------------------------------------------------------------------------------

constexpr FindingKind kTlsFilesFaulty{
    .code = "tls_files_faulty", .severity = kWarning, .field = kInAccessWarnings};
constexpr FindingKind kCertificateExpiring{
    .code = "certificate_expiring", .severity = kWarning, .field = kInAccessWarnings};
constexpr FindingKind kCertificateExpired{
    .code = "certificate_expired", .severity = kCritical, .field = kInAccessWarnings};

void judge_certificate(const Facts& facts, Verdicts& out) {
  // The finding omits the error, because that names files, and anybody may request a status.
  if (facts.tls.files_are_faulty) {
    out.of_node(kTlsFilesFaulty, "can't use its new TLS files: see its log",
                "Install a valid certificate, key and CA. Don't restart the node until then: it is "
                "still using the old files, and can't start with the new ones.");
  }
  std::optional<int64_t> due_ms;
  for (const auto& [begins_ms, ends_ms] : facts.tls.lifetimes) {
    if (facts.wall_ms < rpc::expiry_notice_ms(begins_ms, ends_ms)) continue;
    due_ms = std::min(due_ms.value_or(ends_ms), ends_ms);
  }
  if (!due_ms) return;
  const int64_t left_ms = *due_ms - facts.wall_ms;
  out.of_node(left_ms < 0 ? kCertificateExpired : kCertificateExpiring,
              fmt::format("needs a new certificate: its certificate or its CA {} on {}",
                          left_ms < 0 ? "expired" : "expires", rpc::utc_text(*due_ms)),
              "Replace the certificate, and any client certificates of the same age: see " +
                  rpc::manual_page("security.md") + ".");
}

constexpr FindingKind kOpenCell{
    .code = "open_cell", .severity = kNote, .always_warns = true, .field = kInAccessWarnings};
// The node stays ready, and its vote counts: it must not hold up the upgrade that reveals this.
constexpr FindingKind kTlsUnset{.code = "tls_unset", .severity = kWarning};
constexpr FindingKind kPlainConnections{.code = "plain_connections", .severity = kNote};

void judge_access(const Facts& facts, Verdicts& out) {
  const TlsFacts& tls = facts.tls;
  const bool requires_tls = tls.mode == rpc::TlsMode::kRequired;
  // Access rules need TLS, so a joining node without TLS knows that its cell has no rules.
  const bool knows_rules = !facts.is_joining || tls.mode == rpc::TlsMode::kOff;
  const bool may_be_open = tls.listens_beyond_loopback && knows_rules;
  if (tls.lacks_setting) {
    out.of_node(kTlsUnset, "has no `tls` setting, and uses no TLS",
                "Set up TLS: see " + rpc::manual_page("security.md") +
                    ". On a trusted network, set tls = \"off\" instead. Then restart the node.");
  }
  if (may_be_open && !tls.has_rules && requires_tls) {
    out.of_node(kOpenCell,
                "listens beyond loopback without rules: any client with a certificate can acquire "
                "or force-release any lock",
                "Set up access rules: see " + rpc::manual_page("security.md") + ".");
  } else if (may_be_open && !tls.has_rules) {
    out.of_node(kOpenCell,
                fmt::format("listens beyond loopback without {}: anybody who can reach its port "
                            "can acquire or force-release any lock",
                            tls.mode == rpc::TlsMode::kOptional ? "rules, and doesn't require TLS"
                                                                : "TLS and rules"),
                "Set up TLS and access rules: see " + rpc::manual_page("security.md") + ".");
  } else if (may_be_open && !requires_tls) {
    out.of_node(kOpenCell, "listens beyond loopback and doesn't require TLS",
                "Set tls = \"required\".");
  }
  std::vector<std::string> hosts;
  hosts.reserve(tls.plain_hosts.size());
  for (const auto& [host, connections, age] : tls.plain_hosts) {
    hosts.push_back(connections != 0 ? fmt::format("{} ({} open)", host, connections)
                                     : fmt::format("{} ({} s ago)", host, whole_seconds(age)));
  }
  if (hosts.empty()) return;
  out.of_node(kPlainConnections,
              fmt::format("has accepted connections without TLS from {}", fmt::join(hosts, ", ")),
              "Give these hosts the cell's CA certificate before you require TLS.");
}

}  // namespace

bool is_heard(const Facts& facts, const LinkFacts& link) {
  return link.view.connected && link.silent_for < facts.election * kHeardWithinElections;
}

bool is_down(const Facts& facts, const LinkFacts& link) {
  const bool is_awaited = !link.member.voter && !link.member.incarnation;
  return link.silent_for > (is_awaited ? kTimeToJoin : longest_silence(facts));
}

std::vector<Verdict> judge(const Facts& facts) {
  Verdicts out(facts.self);
  judge_leader(facts, out);
  judge_versions(facts, out);
  // A node without a leader may itself be cut off, so it reports only its own faults.
  if (facts.has_leader) {
    judge_links(facts, out);
    judge_lag(facts, out);
    judge_lag_of_others(facts, out);
    judge_members(facts, out);
    judge_level(facts, out);
    judge_restore_wait(facts, out);
  }
  judge_disk(facts, out);
  judge_damage(facts, out);
  judge_clocks(facts, out);
  judge_starts(facts, out);
  judge_connections(facts, out);
  judge_certificate(facts, out);
  judge_access(facts, out);
  std::ranges::stable_sort(out.all, {}, [](const Verdict& verdict) {
    return std::pair(verdict.finding.severity != kCritical, verdict.finding.severity == kNote);
  });
  return std::move(out.all);
}

}  // namespace holdfast::daemon
