#include "tests/sim/options.h"

#include <algorithm>
#include <array>
#include <charconv>

namespace holdfast::sim {

namespace {

struct Field {
  std::string_view name;
  int64_t Options::*value;
};

constexpr std::array kOfTheCell = std::to_array<Field>({
    {"nodes", &Options::nodes},
    {"spares", &Options::spares},
    {"clients", &Options::clients},
    {"locks", &Options::locks},
    {"run_ms", &Options::run_ms},
    {"quiet_ms", &Options::quiet_ms},
    {"heartbeat_ms", &Options::heartbeat_ms},
    {"election_ms", &Options::election_ms},
    {"youth_ms", &Options::youth_ms},
    {"rest_delay_ms", &Options::rest_delay_ms},
    {"level", &Options::level},
    {"newer", &Options::newer},
    {"record_ms", &Options::record_ms},
    {"barriers", &Options::barriers},
    {"effects_per_turn", &Options::effects_per_turn},
    {"timers_first", &Options::timers_first},
    {"log_slots", &Options::log_slots},
    {"log_bytes", &Options::log_bytes},
    {"snapshot_part_bytes", &Options::snapshot_part_bytes},
    {"message_bytes", &Options::message_bytes},
    {"log_cache_bytes", &Options::log_cache_bytes},
    {"in_flight", &Options::in_flight},
    {"unapplied", &Options::unapplied},
    {"unrecorded", &Options::unrecorded},
    {"bytes_in_flight", &Options::bytes_in_flight},
    {"ends", &Options::ends},
    {"in_batch", &Options::in_batch},
    {"expirations", &Options::expirations},
    {"closed_leases", &Options::closed_leases},
    {"store", &Options::store},
    {"look", &Options::look},
    {"min_delay_us", &Options::min_delay_us},
    {"max_delay_us", &Options::max_delay_us},
    {"late_ms", &Options::late_ms},
    {"min_fsync_us", &Options::min_fsync_us},
    {"max_fsync_us", &Options::max_fsync_us},
    {"state_times", &Options::state_times},
});

constexpr std::array kOfTheWorkload = std::to_array<Field>({
    {"ttl_ms", &Options::ttl_ms},
    {"think_ms", &Options::think_ms},
    {"shared", &Options::shared},
    {"try_only", &Options::try_only},
    {"vanish", &Options::vanish},
    {"cancel", &Options::cancel},
    {"close", &Options::close},
    {"read", &Options::read},
    {"read_anywhere", &Options::read_anywhere},
    {"tell", &Options::tell},
    {"stubborn", &Options::stubborn},
    {"astray", &Options::astray},
    {"renew_percent", &Options::renew_percent},
    {"claims", &Options::claims},
    {"odd", &Options::odd},
    {"callers", &Options::callers},
    {"no_agent", &Options::no_agent},
    {"scripts", &Options::scripts},
    {"lock_delay", &Options::lock_delay},
    {"checkpoints", &Options::checkpoints},
    {"programs", &Options::programs},
    {"sessions", &Options::sessions},
    {"threads", &Options::threads},
    {"request_timeout_ms", &Options::request_timeout_ms},
    {"timed", &Options::timed},
    {"second", &Options::second},
    {"let_go", &Options::let_go},
    {"hold_on", &Options::hold_on},
    {"chore_ms", &Options::chore_ms},
    {"looks_late", &Options::looks_late},
    {"adopt", &Options::adopt},
    {"drop", &Options::drop},
    {"brief", &Options::brief},
    {"errands", &Options::errands},
    {"forced", &Options::forced},
    {"leased_keys", &Options::leased_keys},
    {"retimed", &Options::retimed},
    {"by_hand", &Options::by_hand},
    {"lookalikes", &Options::lookalikes},
    {"max_hold", &Options::max_hold},
    {"handed_over", &Options::handed_over},
    {"ride_out_ms", &Options::ride_out_ms},
    {"short_way", &Options::short_way},
    {"crowd", &Options::crowd},
    {"tenants", &Options::tenants},
    {"last_crash", &Options::last_crash},
    {"last_wait", &Options::last_wait},
    {"client_ttl_ms", &Options::client_ttl_ms},
    {"afterlives", &Options::afterlives},
    {"odd_wall", &Options::odd_wall},
    {"survivors", &Options::survivors},
    {"hasty", &Options::hasty},
    {"hasty_election_ms", &Options::hasty_election_ms},
    {"snapshot_ms", &Options::snapshot_ms},
    {"outlasts_stalls", &Options::outlasts_stalls},
    {"most_snapshots", &Options::most_snapshots},
    {"most_leaders", &Options::most_leaders},
    {"steady_ms", &Options::steady_ms},
    {"many_records", &Options::many_records},
    {"holders", &Options::holders},
    {"aliases", &Options::aliases},
    {"balancer_streak", &Options::balancer_streak},
    {"holder_ttl_ms", &Options::holder_ttl_ms},
    {"most_gap_ms", &Options::most_gap_ms},
    {"dead_holder", &Options::dead_holder},
    {"bulk_writes", &Options::bulk_writes},
    {"remote_width", &Options::remote_width},
    {"remote_ms", &Options::remote_ms},
    {"remote_hidden", &Options::remote_hidden},
    {"remote_holds", &Options::remote_holds},
    {"remote_writes", &Options::remote_writes},
    {"remote_reads", &Options::remote_reads},
    {"late_holders", &Options::late_holders},
    {"clean_failover", &Options::clean_failover},
    {"stray", &Options::stray},
    {"quitter", &Options::quitter},
    {"returners", &Options::returners},
});

constexpr auto kFields = [] {
  std::array<Field, kOfTheCell.size() + kOfTheWorkload.size()> all{};
  std::ranges::copy(kOfTheWorkload, std::ranges::copy(kOfTheCell, all.begin()).out);
  return all;
}();

std::string text_of(const Field& field, const Options& options) {
  return std::string(field.name) + "=" + std::to_string(options.*field.value);
}

// With the library, without it, or both together.
void draw_programs(Options& o, base::Random& random) {
  const uint64_t mix = random.below(3);
  if (mix == 0) return;
  o.programs = random.chance(0.1) ? draw_between(random, 10, 20) : draw_between(random, 1, 5);
  if (mix == 1) o.clients = 0;
  if (o.programs < 10) {
    o.sessions = draw_between(random, 1, 3);
    o.threads = draw_between(random, 1, 3);
  }
  const int64_t timeouts_ms[] = {300, 1'000, 5'000, 20'000};
  o.request_timeout_ms = timeouts_ms[random.below(4)];
  o.timed = 100 * draw_between(random, 0, 8);
  o.second = 100 * draw_between(random, 0, 2);
  o.let_go = 200 * draw_between(random, 0, 4);
  o.hold_on = 20 * draw_between(random, 0, 5);
  if (random.chance(0.8)) o.chore_ms = draw_between(random, 500, 10'000);
}

void draw_short_lives(Options& o, base::Random& random) {
  if (random.chance(0.3)) o.brief = 100 * draw_between(random, 1, 6);
  if (random.chance(0.3)) o.errands = 100 * draw_between(random, 1, 9);
  // Who was forgotten doesn't know what it was granted, and the lease for that lives on.
  if (o.client_ttl_ms != 0) o.errands = 0;
}

// What is kept of the log: mostly so little that whoever was away needs a snapshot.
void draw_log(Options& o, base::Random& random) {
  if (random.chance(0.2)) return;
  o.log_slots = draw_between(random, 8, random.chance(0.5) ? 40 : 400);
  if (random.chance(0.3)) o.log_bytes = draw_between(random, 2'000, 50'000);
  // A short log is kept for long enough only if a snapshot gets through in time.
  const bool is_short = o.log_slots < 100 || o.log_bytes < 20'000;
  o.snapshot_part_bytes = draw_between(random, is_short ? 500 : 100, 2'000);
}

// Mostly one or two at a time.
void draw_limits(Options& o, base::Random& random) {
  const auto few = [&random](int64_t most) {
    return draw_between(random, 1, random.chance(0.5) ? 8 : most);
  };
  if (random.chance(0.2)) o.in_flight = few(100);
  if (random.chance(0.2)) o.unapplied = o.in_flight + few(200);
  if (random.chance(0.2)) o.unrecorded = few(200);
  if (random.chance(0.2)) o.in_batch = few(50);
  // Followers apply in bulk, now and then: what the leader waits for must be worth it.
  if (o.in_batch < 10) o.unapplied = std::max<int64_t>(o.unapplied, 20);
  if (random.chance(0.2)) o.expirations = few(10);
  if (random.chance(0.2)) {
    o.closed_leases = draw_between(random, 0, 3);
    o.close = 500;
  }
}

// Whom clients ask, how often they only read, and for how long all goes on.
void draw_asking(Options& o, base::Random& random) {
  if (random.chance(0.2)) o.astray = 300;
  if (random.chance(0.2)) o.read = 900;
  // Most of what is wrong shows soon, under some combination: many short runs find it earlier.
  if (random.chance(0.75)) o.run_ms = draw_between(random, 3'000, 10'000);
}

// Ordinary commands count as large ones, and ordinary leases end in slices.
void draw_slices(Options& o, base::Random& random) {
  if (random.chance(0.2)) o.bytes_in_flight = draw_between(random, 2'000, 20'000);
  if (random.chance(0.3)) o.ends = draw_between(random, 1, 2);
}

// What few programs, scripts and operators do.
void draw_rare_acts(Options& o, base::Random& random) {
  if (o.claims > 0 && random.chance(0.4)) o.odd = 50 * draw_between(random, 1, 4);
  if (o.programs > 0 && random.chance(0.3)) o.forced = 100 * draw_between(random, 1, 5);
  if (o.programs > 0 && o.claims > 0 && random.chance(0.5))
    o.leased_keys = 250 * draw_between(random, 1, 4);
  if (random.chance(0.1)) o.record_ms = 5'000;
  if (random.chance(0.2)) o.barriers = 20;
  if (random.chance(0.3)) o.scripts = 100 * draw_between(random, 1, 5);
}

// What follows when all is calm.
void draw_end(Options& o, base::Random& random) {
  if (o.afterlives > 0 && o.programs > 0 && random.chance(0.7)) o.survivors = 700;
  if (o.nodes >= 3 && random.chance(0.15)) o.last_wait = 1;
}

void draw_tenants(Options& o, base::Random& random) {
  o.tenants = draw_between(random, 3, 6);
  if (o.programs == 0 || o.last_crash != 0) return;
  if (o.chore_ms == 0) o.chore_ms = 500;
  o.retimed = 100 * draw_between(random, 1, 6);
  o.by_hand = 100 * draw_between(random, 0, 3);
}

// Whom programs meet, and how they hold their locks.
void draw_program_habits(Options& o, base::Random& random) {
  if (random.chance(0.5)) o.lookalikes = 500;
  if (random.chance(0.5)) o.max_hold = random.chance(0.5) ? 100 : 400;
  if (random.chance(0.5)) o.handed_over = 300;
  if (random.chance(0.5)) o.crowd = draw_between(random, 1, 2);
}

// Much has to happen while a session is suspended, so its holds are long and are taken by force.
void draw_riding_out(Options& o, base::Random& random) {
  if (o.programs == 0 || !random.chance(0.2)) return;
  o.ride_out_ms = draw_between(random, 100, 8'000);
  if (random.chance(0.5)) o.hold_on = 300;
  if (random.chance(0.5)) o.forced = 500;
}

// A ticket is at risk only when its record expires before the client has heard anything.
void draw_short_way(Options& o, base::Random& random) {
  if (o.programs == 0 || !random.chance(0.6)) return;
  o.short_way = 250 * draw_between(random, 1, 4);
  if (o.client_ttl_ms == 0 || o.last_crash != 0 || !random.chance(0.5)) return;
  o.client_ttl_ms = o.ttl_ms = base::kMinLeaseTtlMs;
}

}  // namespace

void set_limits(const Options& options) {
  base::limits = {.slots_in_flight = static_cast<size_t>(options.in_flight),
                  .bytes_in_flight = static_cast<size_t>(options.bytes_in_flight),
                  .ends_per_batch = static_cast<size_t>(options.ends),
                  .unapplied_slots = static_cast<size_t>(options.unapplied),
                  .unrecorded_events = static_cast<size_t>(options.unrecorded),
                  .batch_commands = static_cast<size_t>(options.in_batch),
                  .expirations_at_once = static_cast<size_t>(options.expirations),
                  .closed_in_clock = static_cast<size_t>(options.closed_leases)};
}

Options draw_options(uint64_t seed) {
  // Hashed: neighbouring seeds of this generator give the same numbers, shifted by one.
  base::Random random(base::Random(seed).next());
  const auto between = [&random](int64_t low, int64_t high) {
    return draw_between(random, low, high);
  };
  // As likely below ten times `low` as above.
  const auto of_every_size = [&](int64_t low, int64_t high) {
    return between(low, random.chance(0.5) ? std::min(10 * low, high) : high);
  };
  Options o;
  o.seed = seed;
  o.nodes = std::array{1, 3, 3, 3, 5}[random.below(5)];
  o.clients = random.chance(0.25) ? between(12, 40) : between(2, 12);
  o.locks = random.chance(0.7) ? between(1, 4) : between(4, 20);
  o.max_delay_us = of_every_size(200, 20'000);
  o.late_ms = random.chance(0.5) ? between(100, 1'000) : between(1'000, 5'000);
  o.max_fsync_us = of_every_size(100, 20'000);
  o.ttl_ms = between(500, 4'000);
  o.think_ms = of_every_size(1, 60);
  o.shared = 100 * between(0, 7);
  o.try_only = 100 * between(0, 4);
  o.vanish = 10 * between(0, 5);
  o.cancel = 100 * between(0, 4);
  o.close = 20 * between(0, 5);
  o.tell = random.chance(0.5) ? 1'000 : 500;
  o.stubborn = 300 * between(0, 3);
  o.renew_percent = std::array{20, 33, 33, 60, 85}[random.below(5)];
  if (random.chance(0.3)) {
    o.heartbeat_ms = 10;
    o.election_ms = between(60, 200);
  }
  const int64_t delays_ms[] = {0, 1, 5, 5, 30};
  o.rest_delay_ms = delays_ms[random.below(5)];
  draw_programs(o, random);
  draw_log(o, random);
  if (random.chance(0.35)) o.spares = between(1, 4);
  if (random.chance(0.5)) o.claims = 100 * between(1, 9);
  if (random.chance(0.3)) o.lock_delay = 100 * between(1, 5);
  if (random.chance(0.5)) o.checkpoints = 1;
  if (random.chance(0.05)) o.look = 1'000;
  if (random.chance(0.2)) o.store = 1;
  if (o.programs > 0 && random.chance(0.5)) o.adopt = 100 * between(1, 8);
  if (o.programs > 0 && random.chance(0.4)) {
    o.drop = 250 * between(1, 4);
    if (random.chance(0.5)) o.ttl_ms = between(4'000, 10'000);  // far above the grace
  }
  if (random.chance(0.2)) o.level = base::kFirstLevel.value;
  const int64_t records_ms[] = {20, 200, 200, 1'000};
  o.record_ms = records_ms[random.below(4)];
  if (random.chance(0.4)) o.client_ttl_ms = between(base::kMinLeaseTtlMs, 5'000);
  if (random.chance(0.4)) o.message_bytes = of_every_size(500, 20'000);
  if (random.chance(0.4)) o.log_cache_bytes = of_every_size(100, 20'000);
  if (random.chance(0.4)) o.effects_per_turn = between(1, 30);
  if (random.chance(0.25)) {
    o.afterlives = between(1, 4);
    o.odd_wall = random.chance(0.3) ? 1 : 0;
  }
  if (o.level == base::kFirstLevel.value) o.newer = between(0, (1 << o.nodes) - 1);
  if (o.claims > 0 && random.chance(0.5)) o.no_agent = 100 * between(1, 5);
  if (o.programs > 0) draw_short_lives(o, random);
  if (random.chance(0.5)) o.timers_first = 500;
  if (o.programs > 0 && o.drop == 0 && o.nodes >= 3 && random.chance(0.2)) {
    o.last_crash = 1;
    o.ttl_ms = between(4'000, 8'000);
  }
  draw_rare_acts(o, random);
  draw_limits(o, random);
  if (random.chance(0.3)) o.state_times = of_every_size(2, 50);
  draw_asking(o, random);
  draw_end(o, random);
  draw_slices(o, random);
  if (random.chance(0.2)) o.callers = 100 * between(3, 9);
  if (random.below(6) == 0) draw_tenants(o, random);
  if (o.programs > 0) draw_program_habits(o, random);
  draw_riding_out(o, random);
  draw_short_way(o, random);
  return o;
}

std::string describe(const Options& options) {
  std::string text;
  for (const Field& field : kFields) text += (text.empty() ? "" : " ") + text_of(field, options);
  return text;
}

std::string describe_changes(const Options& options, const Options& other) {
  std::string text;
  for (const Field& field : kFields) {
    if (options.*field.value == other.*field.value) continue;
    text += (text.empty() ? "" : " ") + text_of(field, options);
  }
  return text;
}

bool set_options(Options& options, std::string_view text, std::string& why) {
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(word.size() + 1, text.size()));
    if (word.empty()) continue;
    const std::string_view name = word.substr(0, word.find('='));
    const auto field = std::ranges::find(kFields, name, &Field::name);
    const std::string_view number = word.substr(std::min(name.size() + 1, word.size()));
    int64_t value = 0;
    const char* const end = number.data() + number.size();
    const auto read = std::from_chars(number.data(), end, value);
    if (field == kFields.end() || read.ec != std::errc{} || read.ptr != end) {
      why = "not an option: '" + std::string(word) + "'";
      return false;
    }
    options.*field->value = value;
  }
  return true;
}

}  // namespace holdfast::sim
