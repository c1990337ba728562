#include "rpc/net/connection.h"

#include <capnp/message.h>
#include <kj/debug.h>

#include <algorithm>
#include <cctype>
#include <optional>
#include <utility>

#include "rpc/net/socket.h"

namespace holdfast::rpc {

namespace {

using capnp::rpc::twoparty::Side;

void set_client_patience(BufferedStream& stream) {
  set_patience(KJ_ASSERT_NONNULL(stream.getFd()), kClientKeepaliveIdleS, kClientKeepaliveIntervalS,
               kClientUserTimeoutMs);
}

// A frame begins with a small number in four bytes, so its third byte is zero. A request of HTTP
// begins with a method, which has at least three letters, or with empty lines before it.
constexpr size_t kTellingBytes = 4;
bool begins_like_http(kj::ArrayPtr<const kj::byte> input) {
  return std::all_of(input.begin(), input.begin() + 3,
                     [](kj::byte c) { return std::isalpha(c) || c == '\r' || c == '\n'; });
}

}  // namespace

// One accepted connection, owned by its task.
class Server::Accepted {
 public:
  Accepted(Server& server, kj::Own<BufferedStream> stream, std::shared_ptr<Handle> handle);
  ~Accepted() noexcept(false);
  KJ_DISALLOW_COPY(Accepted);

  kj::Promise<void> run();
  void admit_peer(MessageNetwork::OnTold on_told);
  void close(const std::string& reason);
  std::shared_ptr<void> take_lasting_place() const;
  MessageNetwork* network() { return network_ ? &*network_ : nullptr; }
  size_t queued_bytes() const { return stream_->queued_bytes(); }
  size_t partial_bytes() const { return stream_->input().size(); }

 private:
  kj::Promise<void> greet();
  kj::Promise<void> serve_its_protocol();
  kj::Promise<void> serve_calls();
  kj::Promise<void> silence();
  void report_end();

  Server& server_;
  bool speaks_http_ = false;
  std::shared_ptr<Handle> handle_;
  // Outlives the stream and the network, which fulfill it too.
  kj::PromiseFulfillerPair<void> end_ = kj::newPromiseAndFulfiller<void>();
  kj::Own<BufferedStream> stream_;
  std::optional<MessageNetwork> network_;                                // once it is greeted
  std::optional<capnp::RpcSystem<capnp::rpc::twoparty::VatId>> system_;  // first to go
};

class Server::Handle final : public ConnectionHandle {
 public:
  Handle(std::string peer, bool for_peers_only)
      : peer_(std::move(peer)), for_peers_only_(for_peers_only) {}

  const std::string& peer() const override { return peer_; }
  bool open() const override { return accepted_ != nullptr; }
  size_t queued_bytes() const override {
    return accepted_ == nullptr ? 0 : accepted_->queued_bytes();
  }
  size_t partial_bytes() const override {
    return accepted_ == nullptr ? 0 : accepted_->partial_bytes();
  }
  bool for_peers_only() const override { return for_peers_only_; }
  void admit_peer(MessageNetwork::OnTold on_told) override {
    for_peers_only_ = false;
    if (accepted_ != nullptr) accepted_->admit_peer(std::move(on_told));
  }
  MessageNetwork* network() override {
    return accepted_ == nullptr ? nullptr : accepted_->network();
  }
  std::shared_ptr<void> take_lasting_place() override {
    return accepted_ == nullptr ? nullptr : accepted_->take_lasting_place();
  }
  void close(const std::string& reason) override {
    if (accepted_ != nullptr) accepted_->close(reason);
  }

 private:
  friend class Accepted;
  const std::string peer_;
  bool for_peers_only_;           // and not admitted
  Accepted* accepted_ = nullptr;  // null: not open yet, or closed
};

Server::Accepted::Accepted(Server& server, kj::Own<BufferedStream> stream,
                           std::shared_ptr<Handle> handle)
    : server_(server), handle_(std::move(handle)), stream_(kj::mv(stream)) {
  stream_->set_ends_with_other_side();
  stream_->set_max_queued_bytes(server_.limits_.max_queued_bytes);
  set_client_patience(*stream_);
  handle_->accepted_ = this;
  ++server_.counts_.open;
}

Server::Accepted::~Accepted() noexcept(false) {
  handle_->accepted_ = nullptr;
  --server_.counts_.open;
  if (server_.places() < server_.limits_.max_connections) server_.told_full_ = false;
}

kj::Promise<void> Server::Accepted::run() {
  return (server_.greeter_ ? greet() : serve_its_protocol())
      .exclusiveJoin(end_.promise.then([this] { report_end(); }))
      .exclusiveJoin(silence());
}

kj::Promise<void> Server::Accepted::greet() {
  return server_.greeter_(*stream_, handle_)
      .then(
          [this](Proof&& proof) {
            handle_->proof_ = std::move(proof);
            return serve_its_protocol();
          },
          [](kj::Exception&&) -> kj::Promise<void> { return kj::READY_NOW; });
}

kj::Promise<void> Server::Accepted::serve_its_protocol() {
  if (!server_.http_) return serve_calls();
  return stream_->when_input(kTellingBytes)
      .then(
          [this] {
            speaks_http_ = begins_like_http(stream_->input());
            return speaks_http_ ? server_.http_(*stream_, handle_) : serve_calls();
          },
          [](kj::Exception&&) -> kj::Promise<void> { return kj::READY_NOW; });
}

kj::Promise<void> Server::Accepted::serve_calls() {
  MessageNetwork& network = network_.emplace(*stream_, Side::SERVER, kMaxStrangerFrameBytes);
  network.set_pause_when_congested();
  network.set_max_open_calls(server_.limits_.max_open_calls);
  system_.emplace(capnp::makeRpcServer(network, server_.bootstrap_(handle_)))
      .setFlowLimit(server_.limits_.max_unanswered_call_bytes / sizeof(capnp::word));
  network.disconnected().fulfill_when_set(*end_.fulfiller);
  // The RPC system hears of a failed stream only when it reads or writes next, which may be never.
  stream_->failure().fulfill_when_set(*end_.fulfiller);
  return kj::NEVER_DONE;
}

void Server::Accepted::report_end() {
  if (!network_) return;
  if (const size_t bytes = network_->refused_bytes()) {
    ++server_.counts_.oversized_total;
    server_.tell(Severity::kWarning, handle_->peer() + " sent a message of " +
                                         std::to_string(bytes) +
                                         " bytes, which is too large: connection closed");
  }
  if (!stream_->failed()) return;
  if (stream_->error().getType() != kj::Exception::Type::OVERLOADED) return;
  ++server_.counts_.slow_total;
  server_.tell(Severity::kWarning,
               handle_->peer() + " does not read its responses: connection closed");
}

// Ends when the other side should have said something, and hasn't.
kj::Promise<void> Server::Accepted::silence() {
  const auto patience = handle_->for_peers_only() ? server_.limits_.peers_only_timeout_ms
                                                  : server_.limits_.first_message_timeout_ms;
  auto& timer = server_.port_.timer();
  return timer.afterDelay(patience * kj::MILLISECONDS).then([this]() -> kj::Promise<void> {
    if (handle_->for_peers_only()) return kj::READY_NOW;  // people know that there is no room
    if (!handle_->proof().refusal.empty()) return kj::READY_NOW;  // it had time to hear why
    if (speaks_http_ || (network_ && network_->messages_received() > 0)) return kj::NEVER_DONE;
    ++server_.counts_.silent_total;
    server_.tell(Severity::kInfo,
                 handle_->peer() + " connected but sent no request in time: connection closed");
    return kj::READY_NOW;
  });
}

void Server::Accepted::admit_peer(MessageNetwork::OnTold on_told) {
  if (!network_) return;
  network_->set_on_told(std::move(on_told));
  network_->set_max_frame_bytes(kMaxPeerFrameBytes);
  set_patience(KJ_ASSERT_NONNULL(stream_->getFd()), kPeerKeepaliveIdleS, kPeerKeepaliveIntervalS,
               kPeerUserTimeoutMs);
}

std::shared_ptr<void> Server::Accepted::take_lasting_place() const {
  if (server_.places() >= server_.limits_.max_connections) return nullptr;
  return server_.lasting_places_;
}

void Server::Accepted::close(const std::string& reason) {
  if (!end_.fulfiller->isWaiting()) return;
  server_.tell(Severity::kInfo, handle_->peer() + ": connection closed: " + reason);
  end_.fulfiller->fulfill();
}

Server::Server(UvEventPort& port, Bootstrap bootstrap, NoticeSink notices, ServerLimits limits)
    : port_(port),
      bootstrap_(std::move(bootstrap)),
      notices_(std::move(notices)),
      limits_(limits),
      connections_(*this) {}

Server::~Server() noexcept(false) = default;

void Server::serve(kj::Own<BufferedStream> stream, std::string peer) {
  const bool full = places() >= limits_.max_connections;
  if (full) {
    ++counts_.rejected_total;
    if (!told_full_) {
      tell(Severity::kWarning, "limit of " + std::to_string(limits_.max_connections) +
                                   " connections reached: new clients are refused");
    }
    told_full_ = true;
    if (places() >= limits_.max_connections + limits_.places_for_peers) return;
  }
  ++counts_.accepted_total;
  auto accepted =
      kj::heap<Accepted>(*this, kj::mv(stream), std::make_shared<Handle>(std::move(peer), full));
  auto task = accepted->run();
  connections_.add(task.attach(kj::mv(accepted)));
}

void Server::taskFailed(kj::Exception&& exception) {
  tell(Severity::kError, std::string("a connection failed: ") + exception.getDescription().cStr());
}

void Server::tell(Severity severity, std::string text) {
  if (notices_) notices_(severity, std::move(text));
}

// -- Client ---------------------------------------------------------------------------------------

Client::Client(kj::Own<BufferedStream> stream)
    : stream_(kj::mv(stream)),
      network_(*stream_, Side::CLIENT, kMaxPeerFrameBytes),
      system_(capnp::makeRpcClient(network_)) {}

Client::~Client() noexcept(false) = default;

capnp::Capability::Client Client::bootstrap() {
  capnp::MallocMessageBuilder message(4);
  auto server = message.initRoot<capnp::rpc::twoparty::VatId>();
  server.setSide(Side::SERVER);
  return system_.bootstrap(server);
}

}  // namespace holdfast::rpc
