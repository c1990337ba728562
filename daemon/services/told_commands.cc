#include "daemon/services/told_commands.h"

#include <kj/debug.h>

#include <map>
#include <utility>
#include <variant>

#include "rpc/wire/convert.h"

namespace holdfast::daemon {
namespace {

class ToldCommands {
 public:
  ToldCommands(std::shared_ptr<ClientConnection> client,
               std::shared_ptr<rpc::ConnectionHandle> connection)
      : client_(std::move(client)), access_(client_->access), connection_(std::move(connection)) {}
  ~ToldCommands() {
    if (!*client_->access_alive) return;
    for (const auto& [tag, asked] : open_) access_.drop(asked.ref);
    for (const auto& [tag, renewal] : renewals_) access_.drop(renewal.ref);
    access_.told_bytes() -= open_bytes_;
  }
  KJ_DISALLOW_COPY(ToldCommands);

  // Handles one message. An exception closes the connection.
  void take(wire::Told::Reader told) {
    const uint64_t tag = told.getTag();
    if (!told.hasCommand() && !told.hasRenew()) return drop(tag);
    KJ_REQUIRE(!open_.contains(tag) && !renewals_.contains(tag),
               "a command with this tag is still pending", tag);
    if (!told.hasCommand()) return renew(tag, told.getRenew().getAs<wire::Cell::RenewParams>());
    KJ_REQUIRE(open_.size() < rpc::kMaxOpenCalls,
               "too many commands are pending on this connection", rpc::kMaxOpenCalls);
    auto read = rpc::read_request(
        [&] { return locks::codec::read_command(told.getCommand(), locks::codec::From::kClient); });
    auto* command = std::get_if<locks::Command>(&read);
    if (const locks::Refusal refusal =
            command != nullptr ? complete(*client_, *command) : std::get<base::Error>(read)) {
      access_.call_stats().refused(*refusal);
      return tell(tag, *refusal);
    }
    propose(tag, std::move(*command));
  }

 private:
  struct Asked final : Call {
    Asked(ToldCommands& by, uint64_t its_tag, const locks::Command& command)
        : owner(by),
          tag(its_tag),
          bytes(locks::command_bytes(command)),
          end(*by.client_, command) {}
    void on_reply(const node::CommandReply& reply) override { owner.answer(*this, reply.answer); }

    ToldCommands& owner;
    const uint64_t tag;
    const size_t bytes;
    const CommandEnd end;
    node::ClientRef ref = 0;
    CallStats::Waiting waiting;
  };

  struct Renewal final : Call {
    Renewal(ToldCommands& by, uint64_t its_tag) : owner(by), tag(its_tag) {}
    void on_reply(const node::RenewReply& reply) override {
      owner.access_.call_stats().answered(waiting);
      owner.tell_renewed(tag, reply);
      owner.renewals_.erase(uint64_t{tag});
    }

    ToldCommands& owner;
    const uint64_t tag;
    node::ClientRef ref = 0;
    CallStats::Waiting waiting;
  };

  void renew(uint64_t tag, wire::Cell::RenewParams::Reader asked) {
    constexpr uint16_t kRenewMethod = 2;  // the ordinal of Cell.renew
    KJ_REQUIRE(renewals_.size() < rpc::kMaxOpenCalls,
               "too many renewals are pending on this connection", rpc::kMaxOpenCalls);
    auto request = read_renewal(*client_, asked);
    if (auto* error = std::get_if<base::Error>(&request))
      return tell_renewed(tag, {0, {}, {}, *error});
    CallStats& stats = access_.call_stats();
    const CallStats::Dispatch dispatch(stats, kRenewMethod);
    Renewal& renewal = renewals_.try_emplace(tag, *this, tag).first->second;
    renewal.ref = access_.begin(renewal);
    access_.renew(renewal.ref, std::get<node::RenewRequest>(std::move(request)));
    renewal.waiting = stats.begin();
  }

  void propose(uint64_t tag, locks::Command&& command) {
    CallStats& stats = access_.call_stats();
    const CallStats::Dispatch dispatch(stats, command.body);
    Asked& asked = open_.try_emplace(tag, *this, tag, command).first->second;
    set_open_bytes(open_bytes_ + asked.bytes);
    asked.ref = access_.begin(asked);
    access_.command(asked.ref, std::move(command));
    asked.waiting = stats.begin();
  }

  void answer(const Asked& asked, const locks::Answer& answer) {
    CallStats& stats = access_.call_stats();
    stats.answered(asked.waiting);
    if (const auto* error = std::get_if<base::Error>(&answer)) stats.refused(*error);
    const locks::Refusal instead = asked.end.settle(access_, answer);
    instead ? tell(asked.tag, *instead) : tell(asked.tag, answer);
    forget(asked);
  }

  // Cancels only the response, never the operation (G7). The response may already have been sent.
  void drop(uint64_t tag) {
    if (const auto renewal = renewals_.extract(tag)) access_.drop(renewal.mapped().ref);
    const auto found = open_.find(tag);
    if (found == open_.end()) return;
    access_.drop(found->second.ref);
    forget(found->second);
  }

  void forget(const Asked& asked) {
    set_open_bytes(open_bytes_ - asked.bytes);
    open_.erase(uint64_t{asked.tag});
  }

  // Backpressure, as for RPC calls: stop reading from a client with too many bytes of pending
  // commands. That also delays its renewals, so do it only if all connections' total is large too.
  void set_open_bytes(size_t bytes) {
    size_t& of_all = access_.told_bytes();
    of_all = of_all + bytes - std::exchange(open_bytes_, bytes);
    if (rpc::MessageNetwork* network = connection_->network()) {
      network->set_paused(bytes > rpc::kMaxUnansweredCallBytes && of_all > rpc::kSpareToldBytes);
    }
  }

  void tell(uint64_t tag, const locks::Answer& answer) {
    send(tag, [&](wire::ToldAnswer::Builder told) { rpc::fill_answer(answer, told.initAnswer()); });
  }

  void tell_renewed(uint64_t tag, const node::RenewReply& reply) {
    if (reply.error) access_.call_stats().refused(*reply.error);
    send(tag, [&](wire::ToldAnswer::Builder told) {
      fill_renewal(access_, reply, told.initRenewed().initAs<wire::Cell::RenewResults>());
    });
  }

  template <class Fill>
  void send(uint64_t tag, Fill fill) {
    rpc::MessageNetwork* network = connection_->network();
    if (network == nullptr) return;
    capnp::MallocMessageBuilder message(locks::codec::scratch());
    auto told = message.initRoot<wire::ToldAnswer>();
    told.setTag(tag);
    fill(told);
    network->tell(message);
  }

  const std::shared_ptr<ClientConnection> client_;
  NodeAccess& access_;
  const std::shared_ptr<rpc::ConnectionHandle> connection_;
  // These are not hash tables, because the client chooses the tags and could make them all collide.
  std::map<uint64_t, Asked> open_;        // by tag
  size_t open_bytes_ = 0;                 // the total size of the commands in open_
  std::map<uint64_t, Renewal> renewals_;  // by tag
};

}  // namespace

bool take_told_commands(std::shared_ptr<ClientConnection> client,
                        std::shared_ptr<rpc::ConnectionHandle> connection) {
  rpc::MessageNetwork* network = connection->network();
  if (network == nullptr || network->takes_told()) return false;
  auto commands = std::make_shared<ToldCommands>(std::move(client), std::move(connection));
  network->set_on_told(
      [commands](capnp::MessageReader& message) { commands->take(message.getRoot<wire::Told>()); });
  return true;
}

}  // namespace holdfast::daemon
