#include "tests/sim/schedule.h"

#include <algorithm>
#include <functional>

#include "lockcore/base/assert.h"
#include "lockcore/base/random.h"
#include "lockcore/paxos/message.h"
#include "tests/sim/checkers/clock_checker.h"

namespace holdfast::sim {
namespace {

class Drawing {
 public:
  explicit Drawing(const Options& options)
      : options_(options), random_(base::Random(~options.seed).next()) {}

  Faults draw() {
    draw_weather();
    draw_processes();
    draw_partitions();
    draw_disks();
    draw_clocks();
    draw_clients();
    draw_usurpers();
    draw_lost_disks();
    draw_programs();
    draw_members();
    draw_odd_clocks();
    draw_rot();
    draw_builds();
    draw_founding();
    draw_gone();
    draw_bridges();
    draw_kinds();
    draw_records();
    draw_duels();
    draw_heirs();
    draw_short_pauses();
    std::ranges::stable_sort(faults_, {}, &Fault::at_ms);
    return std::move(faults_);
  }

 private:
  int64_t between(int64_t low, int64_t high) {
    HF_ASSERT(low <= high);
    return static_cast<int64_t>(
        random_.between(static_cast<uint64_t>(low), static_cast<uint64_t>(high)));
  }
  bool often(double likelihood) { return random_.chance(likelihood); }
  void add(FaultKind kind, int64_t at_ms, int64_t for_ms, Targets who, Targets whom = 0,
           int64_t how = 0) {
    faults_.push_back({kind, at_ms, for_ms, who, whom, how});
  }
  // Calls `draw` for moments of the run, if this seed has such faults at all. As likely every
  // 500 to 1000 ms as every 8 to 16 s: rare faults let much happen meanwhile.
  void sometimes(double likelihood, const std::function<void(int64_t at_ms)>& draw) {
    if (!often(likelihood)) return;
    const int64_t floor_ms = 500 << random_.below(5);
    const int64_t every_ms = between(floor_ms, 2 * floor_ms);
    const int64_t end = kCalmStartMs + options_.run_ms;
    for (int64_t at = kCalmStartMs + between(0, 2 * every_ms); at < end;
         at += between(1, 2 * every_ms)) {
      draw(at);
    }
  }

  Targets any_node() { return Targets{1} << between(1, options_.nodes); }
  Targets leader_or_any() { return often(0.4) ? kLeader : any_node(); }
  int64_t last_client() const { return options_.clients + options_.programs - 1; }
  Targets any_client() { return Targets{1} << between(0, last_client()); }
  Targets any_program() { return Targets{1} << between(options_.clients, last_client()); }
  Targets some(int64_t first, int64_t last) {
    Targets targets = 0;
    for (int64_t i = first; i <= last; ++i) targets |= Targets{often(0.5)} << i;
    return targets != 0 ? targets : Targets{1} << first;
  }
  Targets all_nodes() const { return (Targets{2} << options_.nodes) - 2; }
  Targets some_nodes() { return often(0.6) ? kEverybody : some(1, options_.nodes); }
  // Short ones and long ones alike.
  int64_t up_to(int64_t most_ms) {
    return between(1, std::max<int64_t>(1, most_ms >> random_.below(4)));
  }

  void draw_weather();
  void draw_processes();
  void draw_partitions();
  void draw_disks();
  void draw_clocks();
  void draw_clients();
  void draw_usurpers();
  void draw_lost_disks();
  void draw_programs();
  void draw_members();
  void draw_odd_clocks();
  bool needs_the_others() const;
  void draw_rot();
  void draw_builds();
  void draw_late_founder();
  void draw_founding();
  void draw_gone();
  void draw_outage(int64_t end);
  void draw_bridges();
  void draw_kinds();
  void draw_records();
  void draw_duels();
  void draw_heirs();
  void draw_short_pauses();

  const Options& options_;
  base::Random random_;
  Faults faults_;
};

// What makes messages unreliable, for the whole run or for a part of it.
void Drawing::draw_weather() {
  const auto weather = [this](double likelihood, FaultKind kind, int64_t most) {
    if (!often(likelihood)) return;
    const int64_t at = kCalmStartMs + (often(0.5) ? 0 : between(0, options_.run_ms / 2));
    const int64_t rest = kCalmStartMs + options_.run_ms - at;
    const int64_t how = between(1, most);
    add(kind, at, often(0.5) ? rest : between(1, rest), 0, 0, how);
  };
  weather(0.6, FaultKind::kLoss, 150);
  weather(0.4, FaultKind::kTwice, 100);
  weather(0.5, FaultKind::kLate, 50);
}

void Drawing::draw_processes() {
  sometimes(0.6, [this](int64_t at) {
    const Targets who = often(0.1) ? kEverybody : leader_or_any();
    add(FaultKind::kCrash, at, between(1, 3'000), who);
  });
  sometimes(0.3, [this](int64_t at) {
    const int64_t how = between(0, 6);
    const Targets who = leader_or_any();
    add(FaultKind::kCrashWithin, at, between(1, 2'000), who, 0, how);
  });
  sometimes(0.3, [this](int64_t at) {
    const Targets who = some_nodes();
    add(FaultKind::kCrashInstalling, at, up_to(8'000), who);
  });
  if (often(0.1)) {
    const int64_t how = between(50, 1'500);
    const Targets who = some_nodes();
    const int64_t for_ms = between(1'000, 8'000);
    add(FaultKind::kStorm, kCalmStartMs + between(0, options_.run_ms), for_ms, who, 0, how);
  }
  sometimes(0.4, [this](int64_t at) {
    const FaultKind kind = often(0.7) ? FaultKind::kPause : FaultKind::kSuspend;
    const Targets who = leader_or_any();
    add(kind, at, up_to(3 * options_.ttl_ms), who);
  });
}

// L4: too short to be given back, and long enough for a late renewal to miss its deadline.
void Drawing::draw_short_pauses() {
  if (options_.renew_percent < 80 || options_.timers_first == 0 || options_.clients == 0) return;
  sometimes(0.5, [this](int64_t at) {
    add(FaultKind::kPause, at, options_.election_ms * 4 / 5, kLeader);
  });
}

void Drawing::draw_partitions() {
  const auto length = [this] { return up_to(6'000); };
  sometimes(0.5, [&](int64_t at) {
    const Targets whom = some_nodes();
    const Targets who = leader_or_any();
    add(FaultKind::kPartition, at, length(), who, whom);
  });
  sometimes(0.4, [&](int64_t at) {
    const bool out = often(0.6);
    const Targets who = leader_or_any();
    const Targets others = some_nodes();
    add(FaultKind::kDeaf, at, length(), out ? who : others, out ? others : who);
  });
  sometimes(0.2, [&](int64_t at) {
    const int64_t how = between(41, 600);
    const Targets whom = some_nodes();
    const Targets who = leader_or_any();
    add(FaultKind::kLarge, at, length(), who, whom, how);
  });
  sometimes(0.5, [&](int64_t at) {
    const int64_t how = often(0.5) ? 1 : 0;
    const Targets whom = some_nodes();
    add(FaultKind::kCut, at, 0, leader_or_any(), whom, how);
  });
  sometimes(0.5, [&](int64_t at) {
    const Targets whom = some_nodes();
    const Targets who = some_nodes();
    add(FaultKind::kNoDial, at, length() * 3, who, whom);
  });
}

void Drawing::draw_disks() {
  sometimes(0.4, [this](int64_t at) {
    const Targets who = leader_or_any();
    add(FaultKind::kStall, at, up_to(4'000), who);
  });
  sometimes(0.2, [this](int64_t at) {
    const int64_t how = between(1, 60);
    const Targets who = leader_or_any();
    add(FaultKind::kSlow, at, up_to(8'000), who, 0, how);
  });
  sometimes(0.15, [this](int64_t at) {
    const Targets who = leader_or_any();
    add(FaultKind::kFull, at, between(1, 2'000), who);
  });
}

// Rates beyond ε end what the belief oracle may say, and so are rare.
void Drawing::draw_clocks() {
  sometimes(0.2, [this](int64_t at) {
    const int64_t how = between(-7'200'000, 7'200'000);
    add(FaultKind::kWall, at, 0, any_node(), 0, how);
  });
  if (!often(0.12)) return;
  sometimes(0.7, [this](int64_t at) {
    const Targets who = leader_or_any();
    add(FaultKind::kFreeze, at, up_to(3 * options_.ttl_ms), who);
  });
  sometimes(0.7, [this](int64_t at) {
    const int64_t how = between(200, 3'000);
    const Targets who = leader_or_any();
    add(FaultKind::kRate, at, up_to(8'000), who, 0, how);
  });
}

void Drawing::draw_clients() {
  sometimes(0.3, [this](int64_t at) {
    const Targets who = any_client();
    add(FaultKind::kClientPause, at, up_to(3 * options_.ttl_ms), who);
  });
  sometimes(0.4, [this](int64_t at) {
    const Targets nodes = often(0.5) ? kLeader : some_nodes();
    const Targets who = any_client();
    add(FaultKind::kClientLost, at, up_to(3 * options_.ttl_ms), who, nodes);
  });
  if (!often(0.15)) return;
  sometimes(0.7, [this](int64_t at) {
    const Targets who = any_client();
    add(FaultKind::kClientFreeze, at, up_to(3 * options_.ttl_ms), who);
  });
  sometimes(0.7, [this](int64_t at) {
    const int64_t how = between(200, 3'000);
    const Targets who = any_client();
    add(FaultKind::kClientRate, at, up_to(8'000), who, 0, how);
  });
}

// A leader fills slots that reach nobody, another leads for a moment, dies, and the first one's
// slots, dug up, stand above what was chosen meanwhile: where old decisions and copies come back.
void Drawing::draw_usurpers() {
  if (options_.nodes < 3) return;
  sometimes(0.35, [this](int64_t at) {
    const int64_t alone = between(20, 2 * options_.ttl_ms);
    const bool heartbeats_pass = often(0.7);
    if (heartbeats_pass) {
      add(FaultKind::kLarge, at, alone + 50, kLeader, kEverybody, between(41, 90));
    } else {
      add(FaultKind::kDeaf, at, alone + 50, kLeader, kEverybody);
    }
    if (often(0.6)) {
      const Targets who = some(0, last_client());
      add(FaultKind::kClientLost, at - between(0, options_.ttl_ms), alone + options_.ttl_ms, who,
          kLeader);
    }
    // Slow disks put much of what happens in the short reign into few slots.
    if (often(0.5)) {
      add(FaultKind::kSlow, at + alone, 6'000, kEverybody, 0, between(10, 250));
    }
    const int64_t reign = options_.election_ms / 2 + up_to(3'000);
    add(FaultKind::kCrash, at + alone, reign + between(-200, 400), kLeader);
    add(FaultKind::kCrash, at + alone + reign, between(500, 4'000), kLeader);
  });
}

// P10 promises something only while a majority is left.
void Drawing::draw_lost_disks() {
  if (options_.nodes < 3 || !often(0.25)) return;
  Targets lost = 0;
  for (int64_t left = between(1, (options_.nodes - 1) / 2); left > 0; --left) {
    const Targets who = any_node();
    if ((lost & who) != 0) continue;
    lost |= who;
    const int64_t at = kCalmStartMs + between(0, options_.run_ms / 2);
    if (often(0.5)) {
      add(FaultKind::kWipe, at, 0, who);
    } else {
      const int64_t latest = options_.run_ms / 2;
      const int64_t back_after = between(std::min<int64_t>(1'000, latest), latest);
      add(FaultKind::kPutBack, at, back_after, who, 0, often(0.3) ? 1 : 0);
    }
  }
}

void Drawing::draw_programs() {
  if (options_.programs == 0) return;
  sometimes(0.4, [this](int64_t at) {
    const int64_t how = often(0.5) ? 1 : 0;
    const Targets who = any_program();
    add(FaultKind::kClientKill, at, between(1, 3'000), who, 0, how);
  });
  sometimes(0.5, [this](int64_t at) {
    const Targets nodes = often(0.5) ? kLeader : some_nodes();
    const int64_t how = often(0.2) ? 1 : 0;
    add(FaultKind::kClientCut, at, 0, any_program(), nodes, how);
  });
  sometimes(0.4, [this](int64_t at) {
    const Targets nodes = often(0.5) ? kLeader : some_nodes();
    const Targets who = any_program();
    add(FaultKind::kClientDeaf, at, up_to(3 * options_.ttl_ms), who, nodes);
  });
  sometimes(0.4, [this](int64_t at) {
    const Targets whom = some_nodes();
    const Targets who = any_program();
    add(FaultKind::kClientLost, at, up_to(3 * options_.ttl_ms), who, whom);
  });
  sometimes(0.4, [this](int64_t at) {
    const Targets who = any_program();
    add(FaultKind::kClientPause, at, up_to(3 * options_.ttl_ms), who);
  });
  if (often(0.2)) {
    add(FaultKind::kRefuse, kCalmStartMs, options_.run_ms, 0, 0, between(1, 100));
  }
}

// P7, P9: leaders hand over, nodes come and go. A disk that is lost while the majority is being
// exchanged may be one too many: those are other seeds' matter.
void Drawing::draw_members() {
  const int64_t last = options_.nodes + options_.spares;
  const int64_t end = options_.run_ms;
  sometimes(0.35, [&](int64_t at) {
    add(FaultKind::kTransfer, at, 0, often(0.5) ? kEverybody : Targets{1} << between(1, last));
  });
  if (options_.spares == 0) return;
  std::erase_if(faults_, [](const Fault& fault) {
    return fault.kind == FaultKind::kWipe || fault.kind == FaultKind::kPutBack;
  });
  for (int64_t spare = options_.nodes + 1; spare <= last; ++spare) {
    const Targets who = Targets{1} << spare;
    const int64_t for_ms = between(1'000, end);
    add(FaultKind::kAdd, kCalmStartMs + between(0, end / 2), for_ms, who);
    sometimes(0.3, [&](int64_t at) { add(FaultKind::kCrash, at, between(1, 3'000), who); });
    sometimes(0.2,
              [&](int64_t at) { add(FaultKind::kPause, at, up_to(3 * options_.ttl_ms), who); });
  }
  for (int64_t left = between(0, last - 1); left > 0; --left) {
    const Targets who = often(0.4) ? kLeader : Targets{1} << between(1, last);
    const int64_t for_ms = between(1'000, end);
    add(FaultKind::kRemove, kCalmStartMs + between(0, end), for_ms, who);
  }
  sometimes(0.3, [&](int64_t at) {
    const Targets who = Targets{1} << between(1, last);
    add(FaultKind::kMove, at, between(500, 5'000), who);
  });
}

// A clock, or two of five, that runs beyond ε for the rest of the run; and calm at first, so that
// its node has to find out, and others lead.
void Drawing::draw_odd_clocks() {
  if (options_.nodes < 3 || !often(0.08)) return;
  const int64_t at = kCalmStartMs + between(0, 2'000);
  const int64_t end = kCalmStartMs + options_.run_ms;
  const Targets first = leader_or_any();
  for (const Targets who : {first, any_node()}) {
    const bool slow = often(0.5);
    const int64_t how = slow ? between(850, 930) : between(1'075, 1'300);
    if (who == first || options_.nodes > 3) add(FaultKind::kRate, at, end - at, who, 0, how);
    if (often(0.7)) break;
  }
  const int64_t patience = patience_with_clocks_ms(options_, 0.85) + 500;
  // Whom it hands over to may not hear of it at first: it has to try again.
  const bool unheard = often(0.3);
  const int64_t calm_until = at + (unheard ? 2 : 1) * patience;
  std::erase_if(faults_, [&](const Fault& fault) {
    return fault.kind != FaultKind::kRate && fault.at_ms < calm_until;
  });
  std::erase_if(faults_, [&](const Fault& fault) {
    return fault.kind == FaultKind::kRate && fault.at_ms + fault.for_ms < end;
  });
  if (!unheard) return;
  const auto take_over = kind_of(paxos::TakeOver{});
  add(FaultKind::kNoneOf, at, patience, kEverybody, kEverybody, take_over);
}

// A disk that is lost while another node is damaged or gone may be one too many; and a clock that
// is to be found out wants all else calm.
bool Drawing::needs_the_others() const {
  const int64_t end = kCalmStartMs + options_.run_ms;
  return std::ranges::any_of(faults_, [&](const Fault& fault) {
    const bool is_odd_clock = fault.kind == FaultKind::kRate && fault.at_ms + fault.for_ms >= end;
    return fault.kind == FaultKind::kWipe || fault.kind == FaultKind::kPutBack || is_odd_clock;
  });
}

// P11.
void Drawing::draw_rot() {
  if (options_.nodes < 3 || options_.spares != 0 || needs_the_others()) return;
  sometimes(0.6, [this](int64_t at) {
    if (often(0.2)) {
      const Targets who = some_nodes();
      return add(FaultKind::kRotAlive, at, up_to(8'000), who, 0, 1);
    }
    if (often(0.3)) return add(FaultKind::kRotAlive, at, 0, leader_or_any());
    const int64_t how = often(0.5) ? between(1, 2) : 0;
    const Targets who = leader_or_any();
    add(FaultKind::kRot, at, up_to(3'000), who, 0, how);
  });
}

// M2: the nodes get a newer build one by one, some go back for a while, or try to when it is
// too late; and the cell is to use what is new from early on, which it may only when all know it.
void Drawing::draw_builds() {
  if (options_.level != base::kFirstLevel.value) return;
  const int64_t end = kCalmStartMs + options_.run_ms;
  const auto newest = static_cast<int64_t>(base::kFeatureLevel.value);
  for (int64_t node = 1; node <= options_.nodes + options_.spares; ++node) {
    const Targets who = Targets{1} << node;
    int64_t at = kCalmStartMs + between(0, options_.run_ms * 2 / 3);
    add(FaultKind::kBuild, at, up_to(3'000), who, 0, newest);
    while (often(0.3)) {
      at = between(at, end);
      const int64_t back_ms = up_to(8'000);
      add(FaultKind::kBuild, at, up_to(1'000), who, 0, options_.level);
      add(FaultKind::kBuild, at + back_ms, up_to(1'000), who, 0, newest);
      at += back_ms;
      if (at >= end) break;
    }
  }
  const int64_t at = kCalmStartMs + between(0, options_.run_ms / 2);
  add(FaultKind::kRaise, at, end - at, 0);
}

// P10: while the last one isn't there, another gets a new disk, of which nobody has heard when all
// the others are there. Long enough before for everybody to know that it is gone.
void Drawing::draw_late_founder() {
  const int64_t gone_at = between(100, 500), comes_at = gone_at + between(200, 700);
  const int64_t late = between(1, options_.nodes), other = late % options_.nodes + 1;
  add(FaultKind::kCrash, 0, comes_at, Targets{1} << late);
  add(FaultKind::kReplace, gone_at, comes_at - gone_at + between(1, 500), Targets{1} << other);
}

// P10: the founders die and come back while they agree on who they are, one with a disk that is
// behind.
void Drawing::draw_founding() {
  if (!often(0.15)) return;
  if (options_.nodes >= 3 && often(0.3)) return draw_late_founder();
  if (often(0.5)) {  // what it says while its disk does nothing must be true when it comes back
    const Targets who = any_node();
    const int64_t at = between(0, 20), stalled_ms = between(10, 200);
    add(FaultKind::kStall, at, stalled_ms, who);
    if (often(0.5)) {
      const int64_t for_ms = between(1, 300);
      add(FaultKind::kCrash, at + between(1, stalled_ms), for_ms, who);
    }
  }
  if (often(0.5)) {
    const int64_t how = between(100, 700);
    add(FaultKind::kLoss, 0, between(10, 400), 0, 0, how);
  }
  if (often(0.5)) {  // who misses this one learns from any other message that the cell is founded
    const auto commit = kind_of(paxos::FoundCommit{});
    const Targets whom = some_nodes();
    add(FaultKind::kNoneOf, 0, between(100, kCalmStartMs), kEverybody, whom, commit);
  }
  for (int64_t left = between(1, 4); left > 0; --left) {
    const int64_t at = between(0, often(0.7) ? 40 : 400);
    const bool within = often(0.7);
    const int64_t how = within ? between(0, 6) : 0;
    const Targets who = any_node();
    add(within ? FaultKind::kCrashWithin : FaultKind::kCrash, at, between(1, 300), who, 0, how);
  }
}

// A minority that doesn't come back: what was asked of it, others answer.
void Drawing::draw_gone() {
  const bool has_rot = std::ranges::any_of(faults_, [](const Fault& fault) {
    return fault.kind == FaultKind::kRot || fault.kind == FaultKind::kRotAlive;
  });
  if (options_.nodes + options_.spares < 3 || needs_the_others() || has_rot || !often(0.4)) return;
  const int64_t end = kCalmStartMs + options_.run_ms;
  if (options_.spares == 0 && often(0.2)) return draw_outage(end);
  const Targets who = often(0.8) ? kLeader : any_node();
  const int64_t how = often(0.3) ? 1 : 0;
  add(FaultKind::kGone, end - between(1, 2'000), 0, who, 0, how);
}

// All die at once. One comes back when the others have a leader already, who may not have had an
// answer to all that it proposes again; and another is gone for good then.
void Drawing::draw_outage(int64_t end) {
  const int64_t late = between(1, options_.nodes), lost = late % options_.nodes + 1;
  const Targets late_one = Targets{1} << late, lost_one = Targets{1} << lost;
  const int64_t late_ms = between(2, 6) * options_.election_ms;
  const int64_t at = std::max(kCalmStartMs, end - late_ms - between(1, 500));
  add(FaultKind::kCrash, at, between(1, 100), all_nodes() & ~late_one);
  add(FaultKind::kCrash, at, late_ms, late_one);
  const auto accept = kind_of(paxos::Accept{});
  if (often(0.7)) add(FaultKind::kNoneOf, at, late_ms, kEverybody, lost_one, accept);
  const int64_t how = often(0.5) ? 1 : 0;
  add(FaultKind::kGone, at + late_ms - between(0, 50), 0, lost_one, 0, how);
}

// Two sides that don't hear each other, but for one node of each. That link breaks now and then,
// and with each new one both learn how far the other is.
void Drawing::draw_bridges() {
  if (options_.nodes < 3) return;
  sometimes(0.25, [this](int64_t at) {
    const Targets side = some(1, options_.nodes), other = all_nodes() & ~side;
    if (other == 0) return;
    const Targets pier = side & -side, other_pier = other & -other;
    const int64_t for_ms = up_to(8'000);
    if (side != pier) add(FaultKind::kPartition, at, for_ms, side & ~pier, other);
    if (other != other_pier) add(FaultKind::kPartition, at, for_ms, pier, other & ~other_pier);
    for (int64_t passed = 0; passed < for_ms; passed += between(200, 2'000)) {
      add(FaultKind::kCut, at + passed, 0, pier, other_pier);
    }
  });
}

// One kind of messages, or two, that no link delivers as it does the others: what they say is
// missing, or old news, while all else goes on.
void Drawing::draw_kinds() {
  if (options_.nodes < 3) return;
  constexpr auto kKinds = static_cast<int64_t>(std::variant_size_v<paxos::Message>);
  for (int i = 0; i < 2; ++i) {
    const int64_t which = between(0, kKinds - 1);
    const FaultKind kind = often(0.6) ? FaultKind::kLateOf : FaultKind::kNoneOf;
    sometimes(0.2, [&](int64_t at) {
      const Targets whom = some_nodes();
      const Targets who = often(0.5) ? leader_or_any() : some_nodes();
      add(kind, at, up_to(6'000), who, whom, which);
    });
  }
}

// P11, of a state: it is begun anew when nobody else is missing, and never given away.
void Drawing::draw_records() {
  if (options_.nodes < 3 || options_.spares != 0 || needs_the_others()) return;
  sometimes(0.2, [this](int64_t at) {
    add(FaultKind::kRotAlive, at, 0, leader_or_any(), 0, 2);
    if (often(0.5)) {
      const Targets who = any_node();
      const int64_t for_ms = up_to(8'000);
      add(FaultKind::kCrash, at - between(0, 1'500), for_ms, who);
    }
  });
  if (!often(0.1)) return;
  // To the end, and beyond it; somebody else has to catch up then.
  const int64_t rest = up_to(options_.run_ms), at = kCalmStartMs + options_.run_ms - rest;
  add(FaultKind::kRotAlive, at, rest + 1, any_node(), 0, 1);
  add(FaultKind::kCrash, at, rest, any_node());
}

// Two lead in the same round, one after the other, and die before what they proposed is known: the
// next one finds both their values for the same slot (P3). That takes messages that are under way
// for as long as two candidates' timeouts lie apart. And who leads as the members have changed may
// die before that is recorded (P9).
void Drawing::draw_duels() {
  const bool near = 10 * options_.max_delay_us >= 1'000 * options_.election_ms;
  const bool has_rivals = options_.nodes >= 3;
  if (!often(has_rivals && near ? 0.6 : options_.spares != 0 ? 0.15 : 0.03)) return;
  // Before that something is granted.
  const int64_t at = kCalmStartMs + between(options_.run_ms / 4, options_.run_ms / 2);
  add(FaultKind::kCrashLeading, at, between(1'000, options_.run_ms), kEverybody);
  if (has_rivals) add(FaultKind::kCrash, at, up_to(1'000), kLeader);
}

// A program takes over the lease of another that is cut off, and knows nothing of it.
void Drawing::draw_heirs() {
  if (options_.programs < 3 || options_.adopt == 0) return;
  sometimes(0.5, [this](int64_t at) {
    add(FaultKind::kClientLost, at, options_.ttl_ms, any_program(), kEverybody);
    const Targets who = any_program();
    add(FaultKind::kClientKill, at, up_to(options_.ttl_ms), who);
  });
}

}  // namespace

Faults draw_faults(const Options& options) {
  return Drawing(options).draw();
}

}  // namespace holdfast::sim
