#include "daemon/start/force_new_cell.h"

#include <fmt/format.h>
#include <kj/async.h>
#include <kj/vector.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "daemon/system/log.h"
#include "daemon/system/random.h"
#include "daemon/system/wall_clock.h"
#include "lockcore/base/kinship.h"
#include "lockcore/node/last_state.h"
#include "lockcore/store/data_dir.h"
#include "lockcore/store/new_cell.h"
#include "rpc/address.h"
#include "rpc/loop/uv_event_port.h"
#include "rpc/net/dial.h"

namespace holdfast::daemon {
namespace {

using Kind = store::StoreError::Kind;

constexpr auto kOthersAnswerWithin = 3 * kj::SECONDS;
// A resolver gives a silent name server 5 s, and then asks the next.
constexpr auto kNamesFoundWithin = 30 * kj::SECONDS;

void check_founded(const Config& config, const base::RecoveredLog& log) {
  if (log.founding == base::FoundingState::kFounded) return;
  throw store::StoreError(Kind::kForeign, config.data_dir +
                                              ": doesn't belong to a cell yet, so there is nothing "
                                              "to force. Start the node without --force-new-cell");
}

void check_need(const Config& config, const base::Config& cell) {
  if (cell.members.size() == 1 && cell.members.front().id == config.id) {
    throw store::StoreError(Kind::kForeign,
                            config.data_dir +
                                ": this node is a cell of its own already. Start it without "
                                "--force-new-cell, which would close all leases again");
  }
}

// Another voter, and what came of trying to reach it.
struct Other {
  const base::Member* member = nullptr;
  std::vector<rpc::Address> addresses;  // where it may be
  std::optional<std::string> answers;   // at this one
  std::string unknown;                  // an address that can't be looked up, and why
};

// The cell's own list, and that of the configuration: after a move only the latter may be right.
std::vector<Other> other_voters(const Config& config, const base::Config& cell) {
  std::vector<Other> others;
  for (const base::Member& member : cell.members) {
    if (!member.voter || member.id == config.id) continue;
    Other& other = others.emplace_back();
    other.member = &member;
    std::vector<std::string> written{member.address};
    for (const base::Member& listed : config.cluster) {
      if (listed.id == member.id && listed.address != member.address) {
        written.push_back(listed.address);
      }
    }
    for (const std::string& address : written) {
      std::string why;
      if (auto parsed = rpc::parse_address(address, why)) {
        other.addresses.push_back(*parsed);
      } else {
        other.unknown = why;
      }
    }
  }
  return others;
}

// All that a name stands for is tried at once: the first may be silent, and the node at the second.
kj::Promise<void> try_all(rpc::EventLoop& loop, Other& other,
                          const rpc::Resolver::Addresses& found) {
  kj::Vector<kj::Promise<void>> attempts;
  for (const rpc::SocketAddress& each : found) {
    std::string why;
    const rpc::Address numeric = *rpc::parse_address(each.text(), why);
    attempts.add(loop.timer()
                     .timeoutAfter(kOthersAnswerWithin, rpc::dial(loop.port(), numeric))
                     .then([&other, text = numeric.text()](
                               kj::Own<rpc::BufferedStream>&&) { other.answers = text; },
                           [](kj::Exception&&) {}));
  }
  return kj::joinPromises(attempts.releaseAsArray());
}

// Says of each whether it answers, doesn't, or can't be found out.
void try_others(std::vector<Other>& others) {
  rpc::EventLoop loop;
  kj::Vector<kj::Promise<void>> attempts;
  for (Other& other : others) {
    for (const rpc::Address& address : other.addresses) {
      attempts.add(loop.timer()
                       .timeoutAfter(kNamesFoundWithin, loop.port().resolver().resolve(address))
                       .then(
                           [&loop, &other](const rpc::Resolver::Addresses& found) {
                             return try_all(loop, other, found);
                           },
                           [&other, address](kj::Exception&& error) {
                             other.unknown =
                                 fmt::format("{} can't be looked up now ({})", address.text(),
                                             error.getDescription().cStr());
                             return kj::Promise<void>(kj::READY_NOW);
                           }));
    }
  }
  kj::joinPromises(attempts.releaseAsArray()).wait(loop.wait_scope());
}

// Whoever isn't lost would go on as the old cell, and grant the same locks: as when the flag was
// left in a unit file and the forced cell has grown since, or when a name server is down.
void check_lost(const Config& config, const base::Config& cell) {
  std::vector<Other> others = other_voters(config, cell);
  try_others(others);
  const auto up = static_cast<size_t>(
      std::ranges::count_if(others, [](const Other& other) { return other.answers.has_value(); }));
  const size_t voters = cell.voters();
  if (up > voters / 2) {
    throw store::StoreError(
        Kind::kForeign,
        fmt::format("{}: the majority isn't lost: {} of the cell's {} voters are up without this "
                    "one. Start it without --force-new-cell; to abandon the running voters "
                    "instead, stop them permanently first",
                    config.data_dir, up, voters));
  }
  for (const Other& other : others) {
    const uint64_t id = other.member->id.value;
    if (other.answers) {
      throw store::StoreError(
          Kind::kForeign,
          fmt::format("{}: node {} isn't lost, it answers at {}. The old cell could grant the same "
                      "locks as the new one: stop that node permanently first",
                      config.data_dir, id, *other.answers));
    }
    const bool is_named = std::ranges::find(config.lost, other.member->id) != config.lost.end();
    if (other.unknown.empty() || is_named) continue;
    throw store::StoreError(
        Kind::kForeign,
        fmt::format("{}: can't tell whether node {} is lost: {}. Try again when its name resolves "
                    "or, if the node is permanently lost, add --lost {}",
                    config.data_dir, id, other.unknown, id));
  }
}

}  // namespace

void force_new_cell(const Config& config, OpenedStore opened) {
  const base::RecoveredLog& log = opened.recovered;
  check_founded(config, log);
  auto stock = node::last_state_of(log, config.level, opened.table);
  if (const auto* refused = std::get_if<std::string>(&stock)) {
    throw store::StoreError(Kind::kForeign, *refused);
  }
  auto& last = std::get<node::LastState>(stock);
  check_need(config, last.cell);
  check_lost(config, last.cell);
  const base::FeatureLevel level = last.cell.level;
  if (level > config.level) {
    throw store::StoreError(Kind::kForeign,
                            fmt::format("{}: its cell uses feature level {}, and this holdfastd "
                                        "knows {}; use the version of holdfastd that wrote it",
                                        config.data_dir, level.value, config.level.value));
  }
  opened.state->checkpoint();
  opened.state.reset();

  store::NewCell cell =
      store::cell_after(last.meta, last.last_slot, wall_clock_ms(), base::Revision{});
  cell.unrecorded = std::move(last.unrecorded);
  cell.wait_ms = config.longest_ttl_ms;
  cell.config = {base::descendant_of(log.config.cell, random_number()),
                 base::ConfigVersion{1},
                 {{config.id, log.incarnation, config.advertise, true}},
                 {},
                 level};
  cell.note = fmt::format(
      "--force-new-cell on node {}: a new cell of this node alone, from slot {} of the old one; "
      "what only the lost nodes knew is lost, all leases ended",
      config.id.value, last.meta.applied.value);
  log_error(
      "FORCING A NEW CELL with only this node: all leases are closed, changes that only the lost "
      "nodes had are lost, and the old cell must never run again",
      {{"old_cell", fmt::format("{:016x}", log.config.cell.value)},
       {"new_cell", fmt::format("{:016x}", cell.config.cell.value)},
       {"slot", std::to_string(last.meta.applied.value)},
       {"revision", std::to_string(cell.revision.value)}});
  const std::string former = fmt::format("{}/{}", config.data_dir, opened.log->state_file());
  store::found_from(former, config.data_dir, *opened.log, cell);
  store::remove_database(store::FileSystem::real(), former);
}

}  // namespace holdfast::daemon
