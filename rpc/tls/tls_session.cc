#include "rpc/tls/tls_session.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "rpc/address.h"
#include "rpc/tls/certificate.h"
#include "rpc/tls/openssl_use.h"

namespace holdfast::rpc {
namespace {

const BIO_METHOD* new_bio_method(int (*read)(BIO*, char*, int),
                                 int (*write)(BIO*, const char*, int)) {
  BIO_METHOD* method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "holdfast");
  BIO_meth_set_read(method, read);
  BIO_meth_set_write(method, write);
  BIO_meth_set_ctrl(
      method, [](BIO*, int command, long, void*) -> long { return command == BIO_CTRL_FLUSH; });
  return method;
}

int64_t system_time_ms() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

}  // namespace

TlsSession::TlsSession(const TlsContext& context, Role role, std::string host)
    : role_(role), host_(std::move(host)), node_names_(context.node_names) {
  const OpensslUse use;
  if (!use) {
    fail(kOpensslIsGone);
    return;
  }
  ssl_ = SSL_new(context.openssl.get());
  static const BIO_METHOD* const kMethod = new_bio_method(read_input, write_output);
  BIO* bio = ssl_ != nullptr ? BIO_new(kMethod) : nullptr;
  if (bio == nullptr) {
    fail(take_openssl_error());
    return;
  }
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_app_data(ssl_, this);
  SSL_set_verify(ssl_, SSL_VERIFY_PEER, note_fault);
  is_server() ? SSL_set_accept_state(ssl_) : SSL_set_connect_state(ssl_);
  if (!is_server()) prepare_hello();
}

TlsSession::~TlsSession() {
  if (const OpensslUse use; use) SSL_free(ssl_);
}

void TlsSession::prepare_hello() {
  const std::string list = protocol_list(role_ == Role::kPeer ? kPeerProtocol : kClientProtocol);
  SSL_set_alpn_protos(ssl_, reinterpret_cast<const unsigned char*>(list.data()),
                      static_cast<unsigned>(list.size()));
  // RFC 6066: SNI must not be an IP address, or end with a dot.
  if (host_.empty() || host_.find_first_of(":/") != host_.npos) return;
  if (numeric({Address::Kind::kTcp, host_, 0})) return;
  std::string name = host_.substr(0, host_.size() - (host_.ends_with('.') ? 1 : 0));
  SSL_ctrl(ssl_, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, name.data());
}

int TlsSession::read_input(BIO* bio, char* to, int room) {
  auto& session = *static_cast<TlsSession*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  session.is_starved_ = session.input_.empty();
  if (session.is_starved_) {
    BIO_set_retry_read(bio);
    return -1;
  }
  const size_t count = std::min(session.input_.size(), static_cast<size_t>(room));
  std::memcpy(to, session.input_.data(), count);
  session.input_ = session.input_.subspan(count);
  return static_cast<int>(count);
}

int TlsSession::write_output(BIO* bio, const char* from, int size) {
  static_cast<TlsSession*>(BIO_get_data(bio))->output_->append(from, static_cast<size_t>(size));
  return size;
}

// OpenSSL's verify callback. It sees every error in the chain, and returns 1 to continue.
int TlsSession::note_fault(int is_good, X509_STORE_CTX* check) {
  const int error = X509_STORE_CTX_get_error(check);
  // A11: validity dates don't abort the handshake. judge_other_side() checks them.
  if (is_good != 0 || error == X509_V_ERR_CERT_HAS_EXPIRED ||
      error == X509_V_ERR_CERT_NOT_YET_VALID) {
    return 1;
  }
  const auto* ssl =
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx()));
  auto& session = *static_cast<TlsSession*>(SSL_get_app_data(ssl));
  if (session.chain_fault_.empty()) {
    session.chain_fault_ =
        error == X509_V_ERR_INVALID_PURPOSE
            ? fmt::format("its key usage doesn't allow {} authentication",
                          session.is_server() ? "client" : "server")
            : fmt::format("its issuer, '{}', can't be verified with {} file ({})",
                          issuer_of(*X509_STORE_CTX_get0_cert(check)),
                          session.is_server() ? "the node's cacert" : "the local cacert",
                          X509_verify_cert_error_string(error));
  }
  return session.is_server() ? 1 : 0;
}

size_t TlsSession::shake(Bytes input, ByteQueue& output) {
  const OpensslUse use;
  if (!use) fail(kOpensslIsGone);
  if (state_ != State::kShaking) return 0;
  input_ = input;
  output_ = &output;
  is_starved_ = false;
  if (SSL_do_handshake(ssl_) == 1) {
    state_ = State::kOpen;
    judge_other_side();
    if (!is_server() && !proof_.refusal.empty()) fail(proof_.refusal);
  } else if (!is_server() && !chain_fault_.empty()) {
    fail("the node's certificate is refused: " + chain_fault_);
  } else if (!is_starved_) {
    fail("the TLS handshake failed: " + take_openssl_error());
  }
  ERR_clear_error();
  return input.size() - std::exchange(input_, {}).size();
}

void TlsSession::judge_other_side() {
  X509* shown = SSL_get0_peer_certificate(ssl_);
  if (shown == nullptr && is_server()) return;  // an unauthenticated client
  const auto refuse = [this](const std::string& why) {
    proof_.refusal =
        fmt::format("the {}certificate is refused: {}", is_server() ? "" : "node's ", why);
  };
  const STACK_OF(X509)* chain = SSL_get0_verified_chain(ssl_);
  if (!chain_fault_.empty()) return refuse(chain_fault_);
  if (shown == nullptr || chain == nullptr) return refuse("it was not verified");
  Certificate read = read_certificate(*shown);
  if (!read.fault.empty()) return refuse(read.fault);
  const Certificate own = read;
  int64_t notice_ms = expiry_notice_ms(own.begins_ms, own.expires_ms);
  for (int i = 1; i < sk_X509_num(chain); ++i) {
    const Certificate signer = read_certificate(*sk_X509_value(chain, i));
    read.begins_ms = std::max(read.begins_ms, signer.begins_ms);
    read.expires_ms = std::min(read.expires_ms, signer.expires_ms);
    notice_ms = std::min(notice_ms, expiry_notice_ms(signer.begins_ms, signer.expires_ms));
  }
  const std::string& name = read.principal.name;
  if (const std::string why = is_server() ? "" : refuse_server(name); !why.empty()) {
    return refuse(why);
  }
  const bool is_node = !is_server() || std::ranges::count(node_names_, name) != 0;
  // A11: validity dates are ignored only for a certificate that is known to be a node's. A client
  // doesn't know node-names, so it exempts only kNodeName. A certificate with any other name may be
  // a web server's, whose key is no longer protected once it has expired.
  const bool has_dates = node_names_.empty() && !is_server() ? name != kNodeName : !is_node;
  const int64_t now_ms = system_time_ms();
  if (has_dates && now_ms < read.begins_ms) {
    return refuse(fmt::format("{} is valid from {}, but {} clock shows {}",
                              now_ms < own.begins_ms ? "it" : "its CA", utc_text(read.begins_ms),
                              is_server() ? "the node's" : "this machine's", utc_text(now_ms)));
  }
  if (has_dates && !is_server() && now_ms > read.expires_ms) {
    return refuse(fmt::format(
        "{} expired on {} (its name is {}, and only certificates named "
        "{} are accepted after expiry)",
        now_ms > own.expires_ms ? "it" : "its CA", utc_text(read.expires_ms), name, kNodeName));
  }
  proof_.principal = std::move(read.principal);
  proof_.expires_ms = read.expires_ms;
  proof_.notice_ms = notice_ms;
  proof_.has_node_name = is_node;
  proof_.ends_with_ca = read.expires_ms < own.expires_ms;
  // A node adds the certificate's other fingerprints, so that re-encoding it can't evade a ban. One
  // that is itself listed in cacert has no others, since it is trusted only in that encoding.
  if (node_names_.empty() || sk_X509_num(chain) < 2) return;
  for (std::string& form : other_fingerprints(*shown, *sk_X509_value(chain, 1))) {
    proof_.principal.groups.push_back(std::move(form));
  }
}

std::string TlsSession::refuse_server(const std::string& name) const {
  if (!node_names_.empty()) {
    if (std::ranges::count(node_names_, name) != 0) return {};
    return fmt::format("its name is {}, but the node-names setting allows only {}", name,
                       fmt::join(node_names_, ", "));
  }
  const unsigned char* selected = nullptr;
  unsigned selected_size = 0;
  SSL_get0_alpn_selected(ssl_, &selected, &selected_size);
  // Nodes of older releases select no protocol, and are always named kNodeName.
  if (name != kNodeName && (selected_size == 0 || host_.empty())) {
    return fmt::format("its CN is {}, not {}, and the server doesn't answer as a Holdfast node",
                       name, kNodeName);
  }
  X509& shown = *SSL_get0_peer_certificate(ssl_);
  return host_.empty() || covers_host(shown, host_) ? "" : "it " + wrong_host_text(shown, host_);
}

void TlsSession::decrypt(Bytes input, ByteQueue& plain, ByteQueue& output) {
  const OpensslUse use;
  if (!use) return fail(kOpensslIsGone);
  input_ = input;
  output_ = &output;
  unsigned char record[SSL3_RT_MAX_PLAIN_LENGTH];  // large enough for any record
  while (state_ == State::kOpen && !input_.empty()) {
    size_t count = 0;
    if (SSL_read_ex(ssl_, record, sizeof record, &count) == 1) {
      plain.append(record, count);
    } else if (SSL_get_error(ssl_, 0) == SSL_ERROR_ZERO_RETURN) {
      state_ = State::kClosed;
    } else if (!is_starved_ || !input_.empty()) {
      fail("TLS: " + take_openssl_error());
    }
    is_starved_ = false;
  }
  input_ = {};
}

void TlsSession::encrypt(Bytes plain, ByteQueue& output) {
  if (state_ == State::kFailed || plain.empty()) return;
  const OpensslUse use;
  if (!use) return fail(kOpensslIsGone);
  output_ = &output;
  size_t count = 0;
  if (SSL_write_ex(ssl_, plain.data(), plain.size(), &count) != 1) {
    fail("TLS: " + take_openssl_error());
  }
}

void TlsSession::close(ByteQueue& output) {
  const OpensslUse use;
  if (!use || state_ == State::kFailed) return;
  output_ = &output;
  if (SSL_shutdown(ssl_) < 0) ERR_clear_error();
}

void TlsSession::fail(std::string why) {
  state_ = State::kFailed;
  failure_ = std::move(why);
}

}  // namespace holdfast::rpc
