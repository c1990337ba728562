#include "daemon/services/node_status.h"

#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "daemon/gate/gate.h"
#include "daemon/system/wall_clock.h"
#include "lockcore/node/leader_news.h"
#include "rpc/wire/convert.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::daemon {
namespace {

double ppm(double part) {
  constexpr double kMost = 2e9;  // next to a clock that stood still
  return std::clamp(std::round(part * 1e6), -kMost, kMost);
}

void fill_clock(const paxos::Replica& replica, wire::NodeStatus::Builder to) {
  const paxos::Replica::ClockView clock = replica.clock();
  to.setClockTrouble(clock.trouble);
  to.setClockStandsBack(clock.verdict == paxos::ClockVerdict::kOdd);
  to.setWallClockMs(wall_clock_ms());
  to.setWallClockTrouble(clock.wall_trouble);
  if (!clock.against_leader || replica.role() == paxos::Role::kLeader) return;
  const auto [low, high] = *clock.against_leader;
  to.setClockPpm(static_cast<int32_t>(ppm((low + high) / 2 - 1)));
  to.setClockErrorPpm(static_cast<uint32_t>(std::max(ppm((high - low) / 2), 1.0)));
}

void fill_progress(const NodeAccess& access, const Identity& identity,
                   wire::NodeStatus::Builder to) {
  const node::Node& node = access.node();
  const paxos::Replica& replica = node.replica();
  const base::Config& config = replica.config();
  const base::MetaRow& meta = node.table().meta();
  to.setCell(config.cell.value);
  to.setId(identity.id.value);
  to.setName(identity.name);
  const base::Member* self = config.find(identity.id);
  to.setAddress(self != nullptr ? self->address : identity.address);
  const bool learns = replica.role() == paxos::Role::kFollower && self != nullptr && !self->voter;
  to.setRole(learns ? "learner" : paxos::role_name(replica.role()));
  to.setConfigVersion(config.version.value);
  to.setActive(node.active());
  to.setPid(static_cast<uint64_t>(getpid()));
  to.setVersion(HOLDFAST_VERSION);
  to.setLevel(replica.hello().level.value);
  to.setCellLevel(config.level.value);
  rpc::fill_ballot(replica.ballot(), to.initBallot());
  to.setChosen(replica.chosen_upto().value);
  to.setApplied(meta.applied.value);
  to.setRecorded(node.recorded().value);
  to.setRevision(meta.revision.value);
  to.setLeader(replica.leader().value);
  to.setLeaderNews(node::leader_news(node));
  to.setWaitingFor(replica.waiting_for());
  fill_clock(replica, to);
  to.setTimerTrouble(replica.timer_trouble());
  const auto& members = config.members.empty() ? identity.cluster : config.members;
  auto listed = to.initMembers(static_cast<unsigned>(members.size()));
  for (unsigned i = 0; i < members.size(); ++i) {
    listed[i].setId(members[i].id.value);
    listed[i].setAddress(members[i].address);
    listed[i].setVoter(members[i].voter);
    listed[i].setAway(access.why_away(members[i].id));
    if (members[i].id == replica.leader()) to.setLeaderAddress(members[i].address);
  }
  locks::LockTable::Counts counts = node.table().counts();
  to.setLeases(counts.leases);
  to.setLocks(counts.locks);
  to.setHolds(counts.holds);
  to.setWaiters(counts.waiters);
  to.setClients(counts.clients);
  if (const auto snapshot = replica.snapshot_progress()) {
    to.setSnapshotFrom(snapshot->source.value);
    to.setSnapshotBytes(snapshot->stored);
    to.setSnapshotTotal(snapshot->total);
  }
  to.setMendsThrough(replica.mending().value_or(base::Slot{}).value);
}

void fill_storage(const NodeAccess& access, const Facts& facts, wire::NodeStatus::Builder to) {
  to.setLogBytes(access.log_bytes());
  to.setStateBytes(access.state_bytes());
  const Verification verification = access.verification();
  to.setDigestSlot(verification.digest_slot.value);
  to.setDigest(verification.digest);
  to.setVerifications(verification.finished);
  to.setDamage(verification.damage);
  to.setDamaged(verification.damaged);
  to.setDiskFreeBytes(facts.disk.space.free);
  to.setDiskSizeBytes(facts.disk.space.size);
}

void fill_protection(Gate& gate, const TlsFacts& tls, wire::NodeStatus::Builder to) {
  to.setTls(rpc::wire_tls_mode(tls.mode));
  to.setCertificateExpiresAtMs(static_cast<uint64_t>(tls.expires_ms));
  for (auto member : to.getMembers()) {
    member.setCertificate(gate.principal_of({member.getId()}).certificate);
  }
  auto hosts = to.initWithoutTls(static_cast<unsigned>(tls.plain_hosts.size()));
  for (unsigned i = 0; i < hosts.size(); ++i) {
    hosts[i].setHost(tls.plain_hosts[i].host);
    hosts[i].setConnections(static_cast<uint32_t>(tls.plain_hosts[i].connections));
    hosts[i].setAgeMs(static_cast<uint64_t>(tls.plain_hosts[i].age.ms_floor()));
  }
}

void fill_findings(const Facts& facts, const std::vector<Verdict>& found,
                   wire::NodeStatus::Builder to) {
  auto list = to.initFindings(static_cast<unsigned>(found.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const Finding& finding = found[i].finding;
    list[i].setCode(finding.code);
    list[i].setSeverity(finding.severity);
    list[i].setNode(finding.node);
    list[i].setMessage(finding.message);
    list[i].setAdvice(finding.advice);
    list[i].setPeer(found[i].peer.value);
    list[i].setCostsVote(found[i].kind->costs_vote);
  }
  for (auto member : to.getMembers()) {
    member.setHeard(std::ranges::any_of(facts.links, [&](const LinkFacts& link) {
      return link.member.id.value == member.getId() && is_heard(facts, link);
    }));
  }
}

// Older clients put the node's name before these texts.
std::vector<std::string> texts_in(FindingKind::Field field, const std::vector<Verdict>& found) {
  std::vector<std::string> texts;
  for (const auto& [kind, finding, peer] : found) {
    if (kind->field != field) continue;
    texts.push_back("it" + finding.message.substr(fmt::format("node {}", finding.node).size()));
  }
  return texts;
}

}  // namespace

void fill_status(NodeAccess& access, const Identity& identity, bool is_admin,
                 wire::NodeStatus::Builder to) {
  Facts facts = gather_facts(access);
  access.on_health_asked();
  std::vector<Verdict> found = judge(facts);
  access.finding_log().update(found, rpc::boottime_now());  // the log has what anybody was shown
  if (!is_admin) {
    facts = public_facts(std::move(facts));
    found = judge(facts);
  }
  fill_progress(access, identity, to);
  fill_findings(facts, found, to);
  if (Gate* gate = access.gate()) fill_protection(*gate, facts.tls, to);
  const auto warnings = texts_in(FindingKind::Field::kAccessWarnings, found);
  auto listed = to.initAccessWarnings(static_cast<unsigned>(warnings.size()));
  for (unsigned i = 0; i < listed.size(); ++i) listed.set(i, warnings[i]);
  if (!is_admin) return;
  fill_storage(access, facts, to);
  const auto troubles = texts_in(FindingKind::Field::kDiskTrouble, found);
  to.setDiskTrouble(fmt::format("{}", fmt::join(troubles, "; ")));
}

}  // namespace holdfast::daemon
