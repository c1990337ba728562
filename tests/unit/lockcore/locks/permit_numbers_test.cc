// Permit numbers (M4): each hold of a semaphore has its own, whatever happens around it.
#include <set>

#include "lockcore/base/random.h"
#include "lockcore/locks/permit_pool.h"
#include "tests/unit/lockcore/locks/table_fixture.h"

namespace holdfast::locks {
namespace {

using Numbers = std::vector<uint32_t>;

struct Gpus : TableFixture {
  Gpus() { lead(1); }

  static LockRequest permits_of(const std::string& name, uint32_t permits, uint32_t capacity = 4) {
    return {name, base::Mode::kExclusive, permits, capacity, base::LockKind::kSemaphore};
  }
  std::optional<Answer> ask(TestClient& who, base::LeaseId under, std::vector<LockRequest> locks) {
    return who.send(Acquire{under, {++holders}, {}, std::move(locks)});
  }
  Granted take(uint32_t permits = 1, uint32_t capacity = 4) {
    return std::get<Granted>(ask(client, lease, {permits_of("gpus", permits, capacity)}).value());
  }
  void give_back(const Granted& grant) {
    REQUIRE(is<Done>(client.release(lease, "gpus", grant.tokens.at(0))));
  }
  std::vector<Numbers> shown() const {
    std::vector<Numbers> all;
    for (const HolderInfo& holder : table.describe("gpus").holders) {
      all.push_back(holder.permit_numbers);
    }
    return all;
  }
  void restart() {
    const uint64_t digest = table.digest();
    REQUIRE_FALSE(table.restore(table.rows()).has_value());
    REQUIRE(table.digest() == digest);
  }
  void pass_ms(uint64_t ms) {
    cell_time_ms += ms;
    apply({{{}, AdvanceTime{{1, {1}}}}});
  }

  TestClient client{*this};
  base::LeaseId lease = client.open();
  uint64_t holders = 0;
};

Numbers numbers_in(const Granted& grant) {
  return grant.permit_numbers.at(0);
}

}  // namespace

TEST_CASE("permit numbers: the pool agrees with a set") {
  base::Random random(3);
  PermitPool pool;
  std::set<uint32_t> taken;
  for (int step = 0; step < 2'000; ++step) {
    const auto number = static_cast<uint32_t>(random.below(24));
    if (random.chance(0.1)) {
      uint32_t lowest = 0;
      while (taken.contains(lowest)) ++lowest;
      REQUIRE(pool.take_lowest(1) == Numbers{lowest});
      taken.insert(lowest);
    } else if (random.chance(0.3)) {
      REQUIRE(pool.take(number) == taken.insert(number).second);
    } else if (taken.erase(number) != 0) {
      pool.give_back(number);
    }
    REQUIRE(pool.empty() == taken.empty());
  }
}

TEST_CASE_FIXTURE(Gpus, "permit numbers: a grant gets the lowest free ones, one for each permit") {
  const Granted first = take(), second = take(), third = take();
  CHECK(shown() == std::vector<Numbers>{{0}, {1}, {2}});
  give_back(second);
  restart();
  const Granted two = take(2);
  CHECK(numbers_in(two) == Numbers{1, 3});

  REQUIRE_FALSE(ask(client, lease, {permits_of("gpus", 1)}).has_value());
  const uint64_t waits = client.last_number;
  const base::Revision before = table.meta().revision;
  give_back(third);
  CHECK(numbers_in(std::get<Granted>(answer_to(client.id, waits).value())) == Numbers{2});
  std::vector<Numbers> of_events;
  table.visit_events(before, [&](const base::EventRow& event) {
    of_events.push_back(event.permit_numbers);
    return true;
  });
  CHECK(of_events == std::vector<Numbers>{{2}, {2}});  // the release, and the grant

  restart();
  CHECK(numbers_in(std::get<Granted>(table.recorded_answer(client.id, waits).value())) ==
        Numbers{2});
}

TEST_CASE_FIXTURE(Gpus, "permit numbers: a request for several locks has a list for each") {
  const auto answer = ask(client, lease, {{"a"}, permits_of("gpus", 2), {"z"}});
  const auto granted = std::get<Granted>(answer.value());
  CHECK(granted.permit_numbers == std::vector<Numbers>{{}, {0, 1}, {}});
  CHECK(std::get<Granted>(decode_answer(encode_answer(granted)).value()) == granted);
  CHECK(std::get<Granted>(ask(client, lease, {{"b"}}).value()).permit_numbers.empty());
}

TEST_CASE_FIXTURE(Gpus, "permit numbers: a lock-delay keeps those of the lost hold") {
  const auto opened = client.send(OpenLease{0, 5'000, std::string(base::kSecretBytes, 's'), {}});
  const base::LeaseId lost = std::get<LeaseOpened>(opened.value()).lease;
  REQUIRE(is<Granted>(ask(client, lost, {permits_of("gpus", 2)})));
  expire({lost});
  restart();
  CHECK(numbers_in(take()) == Numbers{2});
  pass_ms(5'000);
  CHECK(numbers_in(take(3)) == Numbers{0, 1, 3});
}

TEST_CASE_FIXTURE(Gpus, "permit numbers: holds keep theirs under a lower capacity") {
  const Granted first = take(2), second = take(), third = take();
  REQUIRE(is<Done>(client.send(SetCapacity{"gpus", 2, "two are broken", ""})));
  give_back(first);
  give_back(second);
  restart();
  take();
  CHECK(shown() == std::vector<Numbers>{{3}, {0}});
}

TEST_CASE_FIXTURE(Gpus, "permit numbers: an adopter gets the same ones with its new token") {
  const Granted first = take(), second = take();
  give_back(first);
  TestClient heir(*this);
  REQUIRE(is<LeaseOpened>(heir.send(AdoptLease{lease, std::string(base::kSecretBytes, 's'), {}})));
  const auto again = std::get<Granted>(ask(heir, lease, {permits_of("gpus", 1)}).value());
  CHECK(again.tokens.at(0) > second.tokens.at(0));
  CHECK(numbers_in(again) == Numbers{1});
}

TEST_CASE_FIXTURE(Gpus, "permit numbers: a hold of very many permits is granted without any") {
  CHECK(take(3'000'000'000, UINT32_MAX).permit_numbers.empty());
  CHECK(take(base::kMaxNumberedPermits + 1, UINT32_MAX).permit_numbers.empty());
  CHECK(numbers_in(take(base::kMaxNumberedPermits, UINT32_MAX)).back() == 1'023);
  restart();
}

TEST_CASE_FIXTURE(Gpus, "permit numbers: a record that has one twice, or lacks one, is refused") {
  take();
  take();
  base::StateRows rows = table.rows();
  rows.holds.at(1).permit_numbers = {0};
  CHECK(LockTable().restore(rows).value().ends_with("a permit number that is taken already"));
  rows.holds.at(1).permit_numbers = {};
  CHECK(LockTable().restore(rows).value().ends_with("contradict each other"));
}

TEST_CASE("permit numbers: the raise to level 5 numbers the holds that exist") {
  TableFixture cell;
  cell.level = base::kRulesLevel;
  TestClient client(cell);
  const base::LeaseId lease = client.open();
  for (const uint32_t permits : {2u, 1u}) {
    const auto answer =
        client.send(Acquire{lease, {permits}, {}, {Gpus::permits_of("gpus", permits)}});
    CHECK(std::get<Granted>(answer.value()).permit_numbers.empty());
  }
  cell.table.take_changes();
  cell.level = base::kFirstLevel;  // the batch of a Reconfigure names no level
  const base::Config raised{{}, {2}, {{{1}, {7}, "a:1", true}}, {}, base::kPermitNumbersLevel};
  cell.apply({{{}, Reconfigure{raised, "raised"}}});
  const base::StateWrite write = cell.table.take_changes();
  REQUIRE(write.holds.put.size() == 2);
  const LockInfo lock = cell.table.describe("gpus");
  CHECK(lock.holders.at(0).permit_numbers == Numbers{0, 1});
  CHECK(lock.holders.at(1).permit_numbers == Numbers{2});
  // Nor does a NewLeader's, which may end a lock-delay and so grant permits.
  const auto answer = client.send(Acquire{lease, {3}, {}, {Gpus::permits_of("gpus", 1)}});
  CHECK(numbers_in(std::get<Granted>(answer.value())) == Numbers{3});
}

TEST_CASE("permit numbers: an answer without any has the bytes that older releases digest") {
  const std::array<uint64_t, 7> words = {
      0x0000'0006'0000'0000,  // one segment of six words
      0x0001'0003'0000'0000,  // a struct of three words and one pointer
      3,                      // granted
      0,
      0,
      0x0000'000d'0000'0001,  // a list of one word
      17};
  CHECK(encode_answer(Granted{{{17}}}) ==
        std::string(reinterpret_cast<const char*>(words.data()), sizeof words));
}

}  // namespace holdfast::locks
