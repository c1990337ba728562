#include "daemon/gate/gate.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "daemon/gate/audit.h"
#include "daemon/system/wall_clock.h"
#include "rpc/net/dial.h"
#include "rpc/results/cell_status.h"
#include "rpc/tls/certificate.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::daemon {
namespace {

constexpr auto kRepeatGateRefusals = base::Duration::from_ms(30'000);
constexpr auto kRepeatExpiryWarning = base::Duration::from_ms(86'400'000);
constexpr size_t kMaxWarnedNames = 10'000;
constexpr auto kReviewEvery = 1 * kj::SECONDS;

}  // namespace

Gate::Gate(rpc::UvEventPort& port, const Config& config, const NodeView& access)
    : port_(port),
      access_(access),
      self_(config.id),
      mode_(config.tls),
      listens_beyond_loopback_(config.listens_beyond_loopback),
      lacks_tls_setting_(config.lacks_tls_setting),
      credentials_(config.credentials),
      handshakes_(credentials_ ? std::make_unique<Handshakes>(port) : nullptr),
      unix_names_(port),
      refusals_(kRepeatGateRefusals),
      fall_backs_(kRepeatGateRefusals) {
  if (!credentials_) return;
  reviewing_ = kj::evalLater([this] {
                 return review_for_ever();
               }).eagerlyEvaluate([](kj::Exception&& error) { KJ_LOG(FATAL, error); });
}

// -- incoming connections -------------------------------------------------------------------------

kj::Promise<rpc::Proof> Gate::greet(rpc::BufferedStream& stream,
                                    const std::shared_ptr<rpc::ConnectionHandle>& connection) {
  const std::string& peer = connection->peer();
  if (peer.starts_with("unix:")) return unix_names_.prove(KJ_ASSERT_NONNULL(stream.getFd()));
  if (!call_backs_.is_waiting()) return greet_by_tcp(stream, connection);
  return call_backs_.intercept(stream).then(
      [this, &stream, connection] { return greet_by_tcp(stream, connection); });
}

kj::Promise<rpc::Proof> Gate::greet_by_tcp(
    rpc::BufferedStream& stream, const std::shared_ptr<rpc::ConnectionHandle>& connection) {
  if (mode_ == rpc::TlsMode::kOff) return rpc::Proof{};
  return rpc::await_opening(stream).then(
      [this, &stream, connection](rpc::Opening opening) -> kj::Promise<rpc::Proof> {
        const std::string host = connection->peer().substr(0, connection->peer().rfind(':'));
        if (opening != rpc::Opening::kPlain) {
          return greet_by_tls(stream, {opening == rpc::Opening::kTlsOfPeer, host}, connection);
        }
        plain_hosts_.add(host, connection, rpc::boottime_now());
        rpc::Proof proof{.refusal = refuse_channel(rpc::Proof::Channel::kPlain)};
        if (!proof.refusal.empty()) tell_refusal(connection->peer(), "it connected without TLS");
        return proof;
      });
}

kj::Promise<rpc::Proof> Gate::greet_by_tls(
    rpc::BufferedStream& stream, Handshakes::Lane lane,
    const std::shared_ptr<rpc::ConnectionHandle>& connection) {
  const auto done = [this, &stream, connection]() -> kj::Promise<rpc::Proof> {
    const rpc::Proof& proof = stream.proof();
    ++(proof.refusal.empty() ? counts_.done_total : counts_.refused_total);
    if (!proof.refusal.empty()) tell_refusal(connection->peer(), proof.refusal);
    if (proof.expires_ms != 0) proven_.push_back(connection);
    if (needs_rules(proof)) anonymous_.push_back(connection);
    warn_of_expiry(proof, rpc::boottime_now());
    return rpc::Proof(proof);
  };
  const auto failed = [this, connection](kj::Exception&& error) -> kj::Promise<rpc::Proof> {
    ++counts_.failed_total;
    if (const auto refused = rpc::read_refused_entry(error)) {
      tell_refusal(connection->peer(), refused->message);
    }
    return kj::mv(error);
  };
  return handshakes_->accept(stream, context(), std::move(lane)).then(kj::cp(done), kj::cp(failed));
}

std::string Gate::refuse_channel(rpc::Proof::Channel channel) const {
  if (channel != rpc::Proof::Channel::kPlain || mode_ != rpc::TlsMode::kRequired) return {};
  return "this node requires TLS: give the client the cell's CA and a certificate (set "
         "HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY)";
}

bool Gate::needs_rules(const rpc::Proof& proof) const {
  return mode_ == rpc::TlsMode::kRequired && proof.channel == rpc::Proof::Channel::kTls &&
         !proof.principal.is_named();
}

// An RPC connection is checked only when it opens, and would otherwise gain full access.
void Gate::follow_rules() {
  const bool had_rules = std::exchange(has_rules_, access_.rules_enabled());
  if (!had_rules || has_rules_) return;
  for (const auto& weak : std::exchange(anonymous_, {})) {
    if (const auto connection = weak.lock()) connection->close("it has no certificate");
  }
}

void Gate::tell_refusal(const std::string& peer, const std::string& why) {
  audit(AuditEvent::kRefused, {.detail = fmt::format("a connection from {}: {}", peer, why)});
  if (const auto held_back = refusals_.admit(why, rpc::boottime_now())) {
    log_warn("refused a connection",
             {{"from", peer}, {"reason", why}, {"again", std::to_string(*held_back)}});
  }
}

// -- other nodes ----------------------------------------------------------------------------------

// Enabled access rules make peers use TLS in any mode: an unauthenticated voter could evade them.
bool Gate::takes_plain_nodes() const {
  return mode_ != rpc::TlsMode::kRequired && !access_.rules_enabled();
}

std::string Gate::refuse_as_node(const rpc::Proof& proof) const {
  if (proof.channel != rpc::Proof::Channel::kTls) {
    if (takes_plain_nodes()) return {};
    return "this node requires other nodes to present a certificate: set tls = \"optional\" or "
           "\"required\" on each";
  }
  if (!proof.refusal.empty()) return proof.refusal;
  if (!proof.is_node() && !credentials_) return proof.principal.name + " is no node certificate";
  if (!proof.is_node()) {
    return fmt::format("{} is no node certificate: node-names allows only {}", proof.principal.name,
                       fmt::join(credentials_->current().node_names, ", "));
  }
  if (!access_.is_banned_node(proof.principal)) return {};
  audit(AuditEvent::kBanned, {.who = proof.principal.name,
                              .certificate = proof.principal.certificate,
                              .detail = "a link between nodes"});
  return proof.principal.certificate + rpc::kBanRefusal;
}

bool Gate::is_node_name(const std::string& name) {
  return credentials_ && std::ranges::count(context().node_names, name) != 0;
}

void Gate::note_proof(base::NodeId member, const rpc::Proof& proof) {
  if (!proof.is_node() || std::exchange(shown_[member], proof.principal) == proof.principal) return;
  log_info("a peer presented its certificate",
           {{"node", std::to_string(member.value)}, {"certificate", proof.principal.certificate}});
}

base::Principal Gate::principal_of(base::NodeId member) {
  if (member == self_ && credentials_) {
    return {.name = context().name, .certificate = context().certificate};
  }
  const auto found = shown_.find(member);
  return found != shown_.end() ? found->second : base::Principal{};
}

std::optional<kj::Promise<kj::Own<rpc::BufferedStream>>> Gate::dial_member(base::NodeId member) {
  constexpr auto kRole = rpc::TlsSession::Role::kClient;
  if (call_backs_.is_needed_for(member)) {
    return dial({}, kRole, [this, member] { return call_backs_.ask(member); });
  }
  // Use the last working address, not the configured one, which another host may have taken over.
  const auto found = reached_.find(member);
  if (found == reached_.end()) return std::nullopt;
  return dial(found->second, kRole);
}

kj::Promise<kj::Own<rpc::BufferedStream>> Gate::dial(const rpc::Address& address,
                                                     rpc::TlsSession::Role role,
                                                     rpc::Connect connect) {
  using Stream = kj::Own<rpc::BufferedStream>;
  if (!connect) connect = [this, address] { return rpc::dial(port_, address); };
  if (mode_ == rpc::TlsMode::kOff) return connect();
  const auto secure = [this, role, host = address.host](Stream stream) {
    auto session = std::make_shared<rpc::TlsSession>(context(), role, host);
    auto shaken =
        rpc::shake_hands(*stream, std::move(session),
                         handshakes_->runner({role == rpc::TlsSession::Role::kPeer, "to " + host}));
    return shaken.then([stream = kj::mv(stream)]() mutable { return kj::mv(stream); });
  };
  // Fall back to plaintext only if TLS itself failed, never because the node is down or slow.
  const auto fall_back = [this, address, connect](kj::Exception&& error) -> kj::Promise<Stream> {
    const auto refused = rpc::read_refused_entry(error);
    if (!refused || !takes_plain_nodes()) return kj::mv(error);
    const std::string why = rpc::speaks_no_tls(error) ? "it runs with tls = off" : refused->message;
    if (const auto held_back = fall_backs_.admit(address.text() + why, rpc::boottime_now())) {
      log_warn(
          "dials a node without TLS",
          {{"address", address.text()}, {"reason", why}, {"again", std::to_string(*held_back)}});
    }
    return connect();
  };
  return connect().then(kj::cp(secure)).catch_(kj::cp(fall_back));
}

// -- warnings and status for operators ------------------------------------------------------------

void Gate::warn_of_expiry(const rpc::Proof& proof, base::Instant now) {
  if (proof.expires_ms == 0 || proof.is_node() || warned_at_.size() >= kMaxWarnedNames) return;
  if (static_cast<int64_t>(wall_clock_ms()) < proof.notice_ms) return;
  if (!warned_at_.try_emplace(proof.principal.name, now).second) return;
  log_warn("a client needs a new certificate: its certificate or CA expires soon, or has expired",
           {{"event", "client_certificate_expiring"},
            {"who", proof.principal.name},
            {"certificate", proof.principal.certificate},
            {"until", rpc::utc_text(proof.expires_ms)}});
}

const rpc::TlsContext& Gate::context() {
  const rpc::TlsContext& current = credentials_->current();
  if (current.openssl != told_context_.openssl) {
    told_context_ = current;
    log_info("loaded the TLS certificate", {{"tls", std::string(rpc::tls_mode_name(mode_))},
                                            {"certificate", current.certificate},
                                            {"until", rpc::utc_text(current.expires_ms)}});
  }
  if (std::exchange(told_fault_, credentials_->fault()) != credentials_->fault() &&
      !told_fault_.empty()) {
    log_error("the new TLS files can't be used: the old ones stay in use",
              {{"event", "tls_files_faulty"}, {"reason", told_fault_}});
  }
  return current;
}

kj::Promise<void> Gate::review_for_ever() {
  const base::Instant now = rpc::boottime_now();
  plain_hosts_.prune(now);
  std::erase_if(warned_at_,
                [now](const auto& at) { return now - at.second >= kRepeatExpiryWarning; });
  std::erase_if(proven_, [this, now](const auto& weak) {
    const auto connection = weak.lock();
    if (connection == nullptr || !connection->open()) return true;
    const rpc::Proof& proof = connection->proof();
    if (proof.is_node() && access_.is_banned_node(proof.principal))
      connection->close("it is banned");
    warn_of_expiry(proof, now);  // a connection may be months old
    return false;
  });
  std::erase_if(anonymous_, [](const auto& weak) { return weak.expired(); });
  if (on_review_) on_review_();
  return port_.timer().afterDelay(kReviewEvery).then([this] { return review_for_ever(); });
}

TlsFacts Gate::facts() {
  TlsFacts facts{mode_, listens_beyond_loopback_, access_.rules_enabled()};
  facts.lacks_setting = lacks_tls_setting_;
  if (credentials_) {
    const rpc::TlsContext& in_use = context();
    facts.expires_ms = in_use.expires_ms;
    facts.lifetimes = in_use.lifetimes;
  }
  facts.files_are_faulty = !told_fault_.empty();
  if (mode_ != rpc::TlsMode::kOptional) return facts;
  const base::Instant now = rpc::boottime_now();
  for (const auto& [name, host] : plain_hosts_.prune(now)) {
    facts.plain_hosts.push_back({name, host.open.size(), now - host.seen});
  }
  return facts;
}

Gate::Counts Gate::counts() {
  Counts all = counts_;
  all.dropped_total = handshakes_->dropped_total();
  for (const auto& [name, host] : plain_hosts_.prune(rpc::boottime_now())) {
    all.plain_connections += host.open.size();
  }
  return all;
}

}  // namespace holdfast::daemon
