#include "daemon/start/restored_start.h"

#include <fmt/format.h>
#include <kj/debug.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "daemon/gate/gate.h"
#include "daemon/system/listeners.h"
#include "lockcore/base/kinship.h"
#include "lockcore/store/new_cell.h"
#include "rpc/net/connection.h"
#include "rpc/peer/peer_convert.h"

namespace holdfast::daemon {
namespace {

// A node tries to reconnect to a missing member at least this often.
constexpr auto kOldNodesDialWithin = (rpc::kDialTimeoutMs + rpc::kMaxRedialMs) * kj::MILLISECONDS;
constexpr auto kOldNodeAnswersWithin = rpc::kHelloTimeoutMs * kj::MILLISECONDS;
// If the old majority was only just stopped, its leader needs this long to step down.
constexpr auto kLoneLeaderResignsWithin = 2 * base::kDefaultElectionMs * kj::MILLISECONDS;
constexpr size_t kMaxOldDiallers = 4 * base::kMaxMembers;

// Receives the hellos of other nodes, and rejects every call.
class HelloCatcher final : public wire::Holdfast::Server {
 public:
  explicit HelloCatcher(std::function<void(const paxos::Hello&)> take) : take_(std::move(take)) {}

  kj::Promise<void> peer(PeerContext context) override {
    if (const auto hello = rpc::read_hello(context.getParams().getHello())) take_(*hello);
    return not_yet();
  }
  kj::Promise<void> enter(EnterContext) override { return not_yet(); }
  kj::Promise<void> enterFor(EnterForContext) override { return not_yet(); }
  kj::Promise<void> operate(OperateContext) override { return not_yet(); }

 private:
  static kj::Exception not_yet() {
    return KJ_EXCEPTION(
        DISCONNECTED,
        "this node was restored from a backup: checking that the old cell is no longer running");
  }

  const std::function<void(const paxos::Hello&)> take_;
};

class OldCellSearch final : private NodeView, private kj::TaskSet::ErrorHandler {
 public:
  OldCellSearch(rpc::EventLoop& loop, const Config& config, const OpenedStore& opened)
      : loop_(loop), config_(config), opened_(opened), gate_(loop.port(), config, *this) {}

  // Returns a description of an old cell that may still be serving, or "" if there is none.
  std::string run() {
    loop_.wait_scope().poll();  // the loop's clock is stale after opening the databases
    const base::Config& own = opened_.recovered.config;
    const auto& listed = config_.cluster.size() > 1 ? config_.cluster : own.members;
    for (const base::Member& member : listed) {
      if (member.id != config_.id) ask(member.address, own.find(member.id) != nullptr);
    }
    listen();
    questions_.onEmpty().wait(loop_.wait_scope());
    for (const auto& [id, cell] : cells_) {
      // A running majority counts as serving even without a leader, since it will soon elect one.
      const bool serves = cell.has_leader || cell.voters_up.size() > cell.voters / 2;
      if (cell.shares_an_address && (serves || cell.voters == 0)) {
        return fmt::format("cell {:016x} {} at {}", id.value,
                           serves ? "still serves" : "may still serve", cell.address);
      }
    }
    return {};
  }

 private:
  struct OldCell {
    std::string address;  // the address of one of its nodes
    bool shares_an_address = false;
    bool has_leader = false;
    size_t voters = 0;  // 0: the cell connected to this node, but its status is unknown
    std::set<uint64_t> voters_up;
  };

  const locks::LockTable& table() const override { return opened_.table; }
  void taskFailed(kj::Exception&&) override {}  // no node responds at that address

  bool may_be_old_cell(base::CellId cell) const {
    const base::RecoveredLog& log = opened_.recovered;
    // An older release's backup has no cell ID (store::heir_id), so any cell may be the old one.
    return cell && cell != log.config.cell &&
           (base::are_kin(log.config.cell, cell) ||
            base::are_kin(log.config.cell, log.incarnation));
  }

  void listen() {
    const auto bootstrap = [this](const std::shared_ptr<rpc::ConnectionHandle>& connection) {
      const bool is_node = gate_.refuse_as_node(connection->proof()).empty();
      return capnp::Capability::Client(
          kj::heap<HelloCatcher>([this, is_node](const paxos::Hello& hello) {
            if (is_node) on_hello(hello);
          }));
    };
    rpc::Server server(loop_.port(), bootstrap, nullptr);
    server.set_greeter([this](rpc::BufferedStream& stream, const auto& connection) {
      return gate_.greet(stream, connection);
    });
    const auto serve = [&](kj::AutoCloseFd socket, std::string peer) {
      server.serve(kj::heap<rpc::BufferedStream>(loop_.port(), kj::mv(socket)), std::move(peer));
    };
    std::vector<rpc::Address> ports = config_.listen;
    std::erase_if(ports, [](const auto& each) { return each.kind != rpc::Address::Kind::kTcp; });
    const auto on_failed = [](const std::string&) {};  // the normal startup will report the error
    const Listeners listeners(
        loop_.port(), "restored from a backup: checking that the old cell is no longer running",
        ports, {serve, nullptr, on_failed});
    loop_.timer().afterDelay(kOldNodesDialWithin).wait(loop_.wait_scope());
  }

  void on_hello(const paxos::Hello& hello) {
    if (!may_be_old_cell(hello.cell) || diallers_.size() + cells_.size() >= kMaxOldDiallers) return;
    OldCell& cell = cells_[hello.cell];
    cell.shares_an_address = true;
    cell.address = hello.address;
    // Query the sender even if it was queried before, since it may have started in the meantime.
    if (diallers_.insert(hello.address).second) ask(hello.address, false);
  }

  void ask(const std::string& text, bool is_new_member) {
    std::string why;
    const auto address = rpc::parse_address(text, why);
    if (!address) return;
    auto ask_status = [this, text, is_new_member](kj::Own<rpc::BufferedStream> stream) {
      auto client = kj::heap<rpc::Client>(kj::mv(stream));
      auto enter = client->bootstrap().castAs<wire::Holdfast>().enterRequest();
      enter.setProtocol(wire::PROTOCOL_VERSION);
      auto answer = enter.send().getCell().statusRequest().send();
      return answer
          .then([this, text, is_new_member](capnp::Response<wire::Cell::StatusResults>&& results) {
            on_status(results.getStatus(), text, is_new_member);
          })
          .attach(kj::mv(client));
    };
    auto dial = [this, to = *address] { return gate_.dial(to, rpc::TlsSession::Role::kPeer); };
    auto answered = loop_.timer()
                        .afterDelay(kLoneLeaderResignsWithin)
                        .then(kj::mv(dial))
                        .then(kj::mv(ask_status));
    questions_.add(loop_.timer().timeoutAfter(kLoneLeaderResignsWithin + kOldNodeAnswersWithin,
                                              kj::mv(answered)));
  }

  void on_status(wire::NodeStatus::Reader status, const std::string& address, bool is_new_member) {
    if (!may_be_old_cell({status.getCell()})) return;
    OldCell& cell = cells_[{status.getCell()}];
    cell.address = address;
    cell.shares_an_address |= is_new_member;
    cell.has_leader |= status.getLeader() != 0;
    cell.voters = 0;
    for (const auto member : status.getMembers()) {
      cell.shares_an_address |= config_.advertise == member.getAddress().cStr();
      if (!member.getVoter()) continue;
      ++cell.voters;
      if (member.getId() == status.getId()) cell.voters_up.insert(member.getId());
    }
  }

  rpc::EventLoop& loop_;
  const Config& config_;
  const OpenedStore& opened_;
  Gate gate_;
  std::set<std::string> diallers_;  // their addresses
  std::map<base::CellId, OldCell> cells_;
  kj::TaskSet questions_{*this};
};

}  // namespace

void check_old_cell_is_gone(rpc::EventLoop& loop, const Config& config, const OpenedStore& opened) {
  const base::RecoveredLog& log = opened.recovered;
  const base::MetaRow& meta = opened.table.meta();
  const bool is_restored =
      log.founding == base::FoundingState::kFounded && store::goes_on_from_another(meta);
  if (!is_restored || meta.leader || log.promised) return;
  const std::string obstacle = OldCellSearch(loop, config, opened).run();
  if (obstacle.empty()) return;
  throw store::StoreError(
      store::StoreError::Kind::kForeign,
      fmt::format("{}: was restored from a backup, but {}. A restore creates a new cell, which "
                  "would shut down the old one and lose its changes since the backup. To bring "
                  "back one dead node, start it with an empty data directory, a new id and --join, "
                  "and run `lockctl member replace {} NEW=HOST:PORT`. To go back to the backup, "
                  "first stop every node of that cell permanently",
                  config.data_dir, obstacle, config.id.value));
}

}  // namespace holdfast::daemon
