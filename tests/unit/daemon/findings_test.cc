// The judge, as a table from facts to findings, and the history that gives it its durations.
#include "daemon/services/findings.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <string>

#include "daemon/services/peer_history.h"

namespace holdfast::daemon::judge_test {
namespace {

constexpr base::Duration secs(int64_t count) {
  return base::Duration::from_ms(count * 1000);
}

// Node 1 leads nodes 2 and 3.
Facts healthy() {
  Facts facts;
  facts.self = {1};
  facts.election = secs(1);
  facts.is_founded = facts.has_leader = true;
  facts.leads_in = {1, {1}};
  for (const uint64_t id : {1U, 2U, 3U}) {
    const base::Member member{{id}, {id}, fmt::format("n{}:1", id)};
    facts.config.members.push_back(member);
    if (id != 1) facts.links.push_back({member, {.node = {id}, .connected = true}});
  }
  return facts;
}

LinkFacts& third(Facts& facts) {
  return facts.links[1];
}

void add_certificate(Facts& facts, int64_t days, int64_t days_left) {
  constexpr int64_t kDayMs = 86'400'000;
  facts.tls.lifetimes.emplace_back((days_left - days) * kDayMs, days_left * kDayMs);
}

void add_awaited_learner(Facts& facts, base::Duration since) {
  facts.config.members.push_back({{4}, {}, "n4:1", false});
  facts.links.push_back({facts.config.members.back(), {}, since});
}

// Each finding as code@node, with a ! if it fails /readyz, and a - if it costs the node's vote.
std::string summary(const Facts& facts) {
  std::string text;
  for (const auto& [kind, finding, peer] : judge(facts)) {
    text += fmt::format("{}{}@{}{}{}", text.empty() ? "" : " ", finding.code, finding.node,
                        kind->fails.empty() ? "" : "!", kind->costs_vote ? "-" : "");
  }
  return text;
}

struct Row {
  const char* expected;
  void (*change)(Facts&);
};

// clang-format off
const Row kRows[] = {
    {"", [](Facts&) {}},
    {"not_founded@1!-", [](Facts& f) { f.is_founded = f.has_leader = false; }},
    {"no_leader@1!-", [](Facts& f) { f.has_leader = false; third(f).silent_for = secs(9); }},
    {"", [](Facts& f) { f.uncommitted_for = secs(3); }},
    {"no_commits@0!", [](Facts& f) { f.uncommitted_for = secs(4); }},
    {"two_cells@0", [](Facts& f) { f.other_cell = {7}; }},
    {"upgrade_unfinished@0", [](Facts& f) { f.level = f.config.level.next(); }},
    {"no_redundancy@0",
     [](Facts& f) { f.config.members[2].voter = third(f).member.voter = false; }},
    {"", [](Facts& f) { f.config.members.resize(1); f.links.clear(); }},

    {"", [](Facts& f) { third(f).silent_for = secs(4); }},
    {"link_down@0", [](Facts& f) { third(f).silent_for = secs(5); }},
    {"", [](Facts& f) { third(f).silent_for = secs(5); f.election = secs(2); }},
    {"", [](Facts& f) { third(f).view.refusal = "no"; }},
    {"node_refused@3",
     [](Facts& f) { third(f).view.refusal = "no"; third(f).silent_for = secs(5); }},
    {"node_refused@3",
     [](Facts& f) { third(f).refused_version = "0.8.0"; third(f).view.connected = false; }},
    {"no_leader@1!- node_refused@3",
     [](Facts& f) { third(f).refused_version = "0.8.0"; f.has_leader = false; }},
    {"", [](Facts& f) { add_awaited_learner(f, secs(600)); }},
    {"link_down@0", [](Facts& f) { add_awaited_learner(f, secs(601)); }},
    {"tls_unset@1", [](Facts& f) { f.tls.lacks_setting = true; }},
    {"restore_wait@0", [](Facts& f) { f.restore_wait_left_ms = 0; }},
    {"node_moved@3", [](Facts& f) { third(f).moved_to = "n9:1"; }},
    {"not_dialled@1!", [](Facts& f) { f.awaited_dialler = {2}; }},

    {"", [](Facts& f) { third(f).behind_for = secs(5); }},
    {"lagging@3", [](Facts& f) { third(f).behind_for = secs(6); }},
    {"link_down@0", [](Facts& f) { third(f).behind_for = third(f).silent_for = secs(60); }},
    {"link_down@0 lagging@3",
     [](Facts& f) { third(f).behind_for = secs(60); third(f).silent_for = secs(9); }},
    {"", [](Facts& f) { f.chosen = {1000}; }},
    {"lagging@1!-", [](Facts& f) { f.chosen = {1001}; }},
    {"lagging@1!-", [](Facts& f) { f.behind_for = secs(6); }},

    {"disk_stalled@1!-", [](Facts& f) { f.disk.is_stalled = true; f.behind_for = secs(6); }},
    {"disk_stalled@1!-", [](Facts& f) { f.disk.recording_for = secs(11); }},
    {"", [](Facts& f) { f.disk.probing_for = secs(3); }},
    {"disk_stalled@1!-", [](Facts& f) { f.disk.probing_for = secs(4); }},
    {"disk_unwritable@1!-", [](Facts& f) { f.disk.probe_error = "Input/output error"; }},
    {"disk_slow@1", [](Facts& f) { f.disk.usual_write = secs(1) / 20; }},
    {"disk_slow@1-",
     [](Facts& f) { f.disk.is_stalled = true; f.disk.writing_for = f.disk.usual_write = secs(3); }},
    {"disk_stalled@1!-",
     [](Facts& f) { f.disk.is_stalled = true; f.disk.writing_for = f.disk.usual_write = secs(4); }},
    {"disk_low@1", [](Facts& f) { f.disk.space.is_low = true; }},
    {"disk_nearly_full@1-", [](Facts& f) { f.disk.space.is_low = f.disk.space.is_short = true; }},
    {"damage_found@1", [](Facts& f) { f.disk.damaged = 1; f.disk.damage = "a row"; }},
    {"damage_found@1!", [](Facts& f) { f.disk.state_is_damaged = true; }},
    {"mending@1!-", [](Facts& f) { f.disk.damaged = 1; f.mends_through = base::Slot{5}; }},
    {"damage_repaired@1", [](Facts& f) { f.disk.damaged = 1; }},

    {"clock_wrong@1", [](Facts& f) { f.clock.verdict = paxos::ClockVerdict::kOdd; }},
    {"clocks_differ@0", [](Facts& f) { f.clock.verdict = paxos::ClockVerdict::kDisputed; }},
    {"wall_clocks_differ@0", [](Facts& f) { f.clock.wall_trouble = "node 2"; }},
    {"timers_differ@0", [](Facts& f) { f.timer_trouble = "node 2"; }},
    {"", [](Facts& f) { f.starts = {.starts = 20, .crashes = 2}; }},
    {"restarting@1", [](Facts& f) { f.starts = {.starts = 4, .crashes = 3}; }},
    {"connections_full@1-", [](Facts& f) { f.full_at = 20; }},

    {"", [](Facts& f) { add_certificate(f, 30, 8); }},
    {"certificate_expiring@1", [](Facts& f) { add_certificate(f, 30, 7); }},
    {"", [](Facts& f) { add_certificate(f, 365, 31); }},
    {"certificate_expiring@1",
     [](Facts& f) { add_certificate(f, 7, 7); add_certificate(f, 3650, 30); }},
    {"certificate_expired@1", [](Facts& f) { add_certificate(f, 30, -1); }},
    {"tls_files_faulty@1", [](Facts& f) { f.tls.files_are_faulty = true; }},
    {"open_cell@1", [](Facts& f) { f.tls.listens_beyond_loopback = true; }},
    {"open_cell@1", [](Facts& f) { f.tls.listens_beyond_loopback = f.is_joining = true; }},
    {"", [](Facts& f) { f.tls.listens_beyond_loopback = f.is_joining = true;
                         f.tls.mode = rpc::TlsMode::kRequired; }},
    {"plain_connections@1", [](Facts& f) { f.tls.plain_hosts.emplace_back(); }},
};
// clang-format on

TEST_CASE("judge: these facts give these findings") {
  for (const Row& row : kRows) {
    CAPTURE(&row - kRows);
    Facts facts = healthy();
    row.change(facts);
    CHECK(summary(facts) == std::string(row.expected));
  }
}

// The leader chooses two slots a second. Each letter is a second of node 3:
//   a  applies all        h  applies one slot    .  answers, and applies nothing
//   _  is silent          c  connects anew       r  restarts
//   x  is refused         b  as '.', and the leader begins a new ballot
//   f  is silent, and the cell isn't founded yet
std::string summary_after(const std::string& seconds) {
  PeerHistory history;
  Facts facts = healthy();
  base::Instant now = base::Instant{} + secs(1000);
  uint64_t process = 1;
  history.on_linked({3}, process, now);
  Facts completed;
  for (const char second : seconds) {
    now = now + secs(1);
    facts.applied.value = facts.chosen.value += 2;
    auto& sound = facts.links[0].view;
    sound.alive_at = now;
    sound.applied = facts.chosen;
    auto& view = third(facts).view;
    if (second == 'a') view.applied = facts.chosen;
    if (second == 'h') view.applied = view.applied.next();
    facts.is_founded = second != 'f';
    if (second == 'b') ++facts.leads_in.round;
    if (second == 'r') ++process;
    if (second == 'r' || second == 'c') {
      history.on_linked({3}, process, now);
    } else if (second == 'x') {
      view.refusal = "no";
      history.on_refusal({3}, now);
    } else if (second != '_' && second != 'f') {
      view.alive_at = now;
    }
    completed = facts;
    if (!facts.is_founded) completed.config.members.clear();
    history.complete(completed, {}, now);
  }
  return summary(completed);
}

TEST_CASE("judge: a fault outlasts a new connection, but not the peer's process") {
  const std::string thrice = "a_____a_____a_____a";
  const std::pair<std::string, std::string> rows[] = {
      {"a.....a.....a.....", ""},
      {"a.......", "lagging@3"},
      {"a.......a", ""},
      {"a...c..c.", "lagging@3"},
      {"ahhhhhhhhhhhhhh", "lagging@3"},
      {"a.....b..", ""},
      {"a____________", "link_down@0"},
      {"a____________r..", ""},
      {"ffffffff_", ""},
      {"fa.....c.", "lagging@3"},
      {"ac_c_c_c", "link_down@0"},
      {"a_____a_____a", ""},
      {thrice, "link_down@0"},
      {thrice + std::string(20, 'a'), ""},
      {"a_____ra_____ra_____ra", ""},
      {"ax_____", "node_refused@3"},
      {"xa_____", "link_down@0"},
  };
  for (const auto& row : rows) {
    CAPTURE(row.first);
    CHECK(summary_after(row.first) == row.second);
  }
}

}  // namespace
}  // namespace holdfast::daemon::judge_test
