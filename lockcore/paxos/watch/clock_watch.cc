#include "lockcore/paxos/watch/clock_watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

namespace {

// These count election timeouts. A rate is measured over kLeastSpan at least, so that a clock that
// stopped for a moment (a virtual machine that migrates) isn't taken for a slow one.
constexpr int64_t kLeastSpan = 20;
constexpr int64_t kMostSpan = 120;
constexpr int64_t kFresh = 20;      // an older reading says nothing about the present
constexpr int64_t kStandBack = 20;  // an odd node gives the others this long to elect a leader
constexpr int64_t kOddLeaderRetry = 10;

constexpr size_t kEndings = 4;  // the quickest of this many last readings ends the span

constexpr double kDrift = static_cast<double>(base::kDriftPerMille) / 1000;
constexpr double kRateLimit = (1 + kDrift) / (1 - kDrift);
constexpr double kPrecise = kDrift;  // bounds that are this close need no longer span

base::Duration delay_of(const ClockReading& reading) {
  return reading.received - reading.sent;
}

// By the faster of the two clocks, so that a slow clock needs no longer to find out.
base::Duration span_of(const ClockReading& first, const ClockReading& last) {
  return std::max(last.sent - first.received, last.theirs - first.theirs);
}

ClockRate rate_between(const ClockReading& first, const ClockReading& last) {
  const auto at_least_1 = [](base::Duration d) {
    return static_cast<double>(std::max<int64_t>(d.ns, 1));
  };
  const double theirs = at_least_1(last.theirs - first.theirs);
  if (HF_MUTANT(clock_delays_ignored)) {
    const double rate = theirs / at_least_1(last.received - first.received);
    return {rate, rate};
  }
  return {theirs / at_least_1(last.received - first.sent),
          theirs / at_least_1(last.sent - first.received)};
}

double width(const ClockRate& rate) {
  return (rate.high - rate.low) / rate.middle();
}

// Uses the shortest span that gives close bounds, or else the span that gives the best ones.
std::optional<ClockRate> measure_rate(const std::deque<ClockReading>& readings, base::Duration unit,
                                      base::Instant now) {
  if (readings.empty() || now - readings.back().received > unit * kFresh) return std::nullopt;
  const auto newest = readings.rbegin();
  const auto endings = static_cast<std::ptrdiff_t>(std::min(kEndings, readings.size()));
  const auto last = std::ranges::min_element(newest, newest + endings, {}, delay_of);
  std::optional<ClockRate> best;
  for (auto first = last + 1; first != readings.rend(); ++first) {
    if (span_of(*first, *last) < unit * kLeastSpan) continue;
    const ClockRate rate = rate_between(*first, *last);
    if (!best || width(rate) < width(*best)) best = rate;
    if (width(*best) <= kPrecise) break;
  }
  return best;
}

// The size of the largest group of these rates that agree with each other and with our rate, 1.
size_t count_agreeing(std::vector<double> rates) {
  std::ranges::sort(rates);
  size_t best = 0;
  for (size_t from = 0, to = 0; from < rates.size(); ++from) {
    const double low = std::min(rates[from], 1.0);
    to = std::max(to, from);
    while (to < rates.size() && std::max(rates[to], 1.0) <= low * kRateLimit) ++to;
    best = std::max(best, to - from);
  }
  return best;
}

using NodeRate = std::pair<base::NodeId, ClockRate>;

// The largest group of these clocks in which the bounds prove no two apart.
std::vector<base::NodeId> most_that_may_agree(const std::vector<NodeRate>& clocks) {
  std::vector<base::NodeId> best;
  for (const NodeRate& slowest : clocks) {
    const double high = slowest.second.high;
    std::vector<base::NodeId> group;
    for (const auto& [node, rate] : clocks) {
      if (rate.high >= high && rate.low <= high * kRateLimit) group.push_back(node);
    }
    if (group.size() > best.size()) best = std::move(group);
  }
  return best;
}

}  // namespace

bool ClockWatch::PeerClock::differs() const {
  return rate && (rate->low > kRateLimit || rate->high < 1 / kRateLimit);
}

void ClockWatch::hurry(base::Instant now) {
  round_at_ = std::min(round_at_, now);
}

void ClockWatch::run_round(const Membership& members, base::Instant now, Effects& fx) {
  round_at_ = now + election_;
  judge(members, now, fx);
  for (const Peer& peer : members.peers()) {
    if (!peer.connected) continue;
    // A reply to an older query no longer counts, so the readings never overlap.
    peers_[peer.id].asked_at = now;
    fx.send(peer.id, ClockQuery{now});
  }
}

bool ClockWatch::on_reply(base::NodeId from, const ClockReply& message, base::Instant now) {
  PeerClock& clock = peers_[from];
  if (clock.asked_at == base::kNever || message.asked != clock.asked_at) return false;
  clock.asked_at = base::kNever;
  // BOOTTIME is never negative, and never turns back.
  const base::Instant earliest =
      clock.readings.empty() ? base::Instant{} : clock.readings.back().theirs;
  if (message.clock >= earliest) clock.readings.push_back({message.asked, now, message.clock});
  return true;
}

void ClockWatch::on_peer_restarted(base::NodeId peer) {
  PeerClock& clock = peers_[peer];
  clock.readings.clear();
  clock.asked_at = base::kNever;
}

void ClockWatch::judge(const Membership& members, base::Instant now, Effects& fx) {
  bool any_differed = false;
  for (const Peer& peer : members.peers()) {
    PeerClock& clock = peers_[peer.id];
    any_differed |= clock.differs();
    std::deque<ClockReading>& readings = clock.readings;
    while (!readings.empty() && now - readings.front().received > election_ * kMostSpan) {
      readings.pop_front();
    }
    clock.rate = measure_rate(readings, election_, now);
  }
  std::vector<base::NodeId> accusers;
  const ClockVerdict verdict = compare(members, accusers);
  const ClockVerdict before = verdict_;
  // A node that is cut off gets no new readings. That doesn't make its clock any better.
  const bool stays_odd = verdict == ClockVerdict::kUnknown && before == ClockVerdict::kOdd &&
                         now - judged_at_ < election_ * kMostSpan;
  if (stays_odd) return;
  verdict_ = verdict;
  judged_at_ = now;
  accusers_ = std::move(accusers);
  trouble_ = describe_trouble(members);
  if (verdict == ClockVerdict::kOdd && before != ClockVerdict::kOdd) {
    hand_over_at_ = now;
    stands_back_until_ = now + election_ * kStandBack;
  }
  report(before, any_differed, fx);
}

ClockVerdict ClockWatch::compare(const Membership& members,
                                 std::vector<base::NodeId>& accusers) const {
  std::vector<double> middles;
  std::vector<NodeRate> different;
  for (const Peer& peer : members.peers()) {
    const PeerClock& clock = peers_.at(peer.id);
    if (!clock.rate || !members.is_voter(peer.id)) continue;
    middles.push_back(clock.rate->middle());
    if (clock.differs()) different.emplace_back(peer.id, *clock.rate);
  }
  const size_t quorum = members.electorate().quorum();
  if (count_agreeing(std::move(middles)) + (members.self_votes() ? 1 : 0) >= quorum) {
    return ClockVerdict::kFine;
  }
  if (different.empty()) return ClockVerdict::kUnknown;
  // This uses the bounds. By their middles, a slow network makes good clocks disagree about a bad
  // one (tests/sim/kept/bad_clock_on_a_slow_network.plan).
  accusers = most_that_may_agree(different);
  if (accusers.size() >= (HF_MUTANT(one_clock_decides) ? 1 : quorum)) return ClockVerdict::kOdd;
  accusers.clear();
  return ClockVerdict::kDisputed;
}

// "node 2's runs 4.8 % faster, node 3's runs 5.1 % faster"
std::string ClockWatch::describe_trouble(const Membership& members) const {
  std::string text;
  for (const Peer& peer : members.peers()) {
    const PeerClock& clock = peers_.at(peer.id);
    if (!clock.differs()) continue;
    const double percent = (clock.rate->middle() - 1) * 100;
    text += fmt::format("{}node {}'s runs {:.1f} % {}", text.empty() ? "" : ", ", peer.id.value,
                        std::abs(percent), percent > 0 ? "faster" : "slower");
  }
  return text;
}

void ClockWatch::report(ClockVerdict before, bool any_differed, Effects& fx) const {
  if (verdict_ == ClockVerdict::kOdd && before != ClockVerdict::kOdd) {
    std::string text = fmt::format(
        "this node's clock doesn't run as a majority's do: {}; it doesn't lead until that is fixed",
        trouble_);
    fx.warn(std::move(text), "clock_wrong");
  } else if (before == ClockVerdict::kOdd && verdict_ != ClockVerdict::kOdd) {
    fx.info("this node's clock is no longer considered faulty");
  } else if (!trouble_.empty() && !any_differed) {
    const bool is_fine = verdict_ == ClockVerdict::kFine;
    fx.warn(fmt::format(
        "a clock runs at the wrong rate, {} {}",
        is_fine ? "but not this node's:" : "and it is unclear whose: compared with this node's,",
        trouble_));
  }
}

void ClockWatch::on_leader_known(base::Instant now) {
  if (verdict_ == ClockVerdict::kOdd) stands_back_until_ = now + election_ * kStandBack;
}

bool ClockWatch::stands_back(base::Instant now) const {
  return verdict_ == ClockVerdict::kOdd && now < stands_back_until_ && !HF_MUTANT(odd_node_asks);
}

bool ClockWatch::asks_to_hand_over(base::Instant now) {
  if (verdict_ != ClockVerdict::kOdd || now < hand_over_at_) return false;
  if (HF_MUTANT(odd_leader_leads_on)) return false;
  hand_over_at_ = now + election_ * kOddLeaderRetry;
  return true;
}

bool ClockWatch::is_unfit(base::NodeId peer) const {
  if (verdict_ == ClockVerdict::kOdd) return std::ranges::count(accusers_, peer) == 0;
  const auto known = peers_.find(peer);
  return verdict_ == ClockVerdict::kFine && known != peers_.end() && known->second.differs();
}

std::optional<ClockRate> ClockWatch::rate_of(base::NodeId peer) const {
  const auto known = peers_.find(peer);
  return known == peers_.end() ? std::nullopt : known->second.rate;
}

std::optional<base::Duration> ClockWatch::round_trip(base::NodeId peer) const {
  const auto known = peers_.find(peer);
  if (known == peers_.end() || known->second.readings.empty()) return std::nullopt;
  return delay_of(known->second.readings.back());
}

}  // namespace holdfast::paxos
