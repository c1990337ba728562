#include "rpc/tls/credentials.h"

#include <openssl/ssl.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "rpc/limits.h"
#include "rpc/loop/boottime.h"
#include "rpc/proof.h"
#include "rpc/tls/certificate.h"
#include "rpc/tls/openssl_use.h"
#include "rpc/tls/tls_session.h"

namespace holdfast::rpc {
namespace {

constexpr auto kLookAtFilesEvery = base::Duration::from_ms(1000);

std::shared_ptr<SSL_CTX> new_openssl_context() {
  std::shared_ptr<SSL_CTX> owner(SSL_CTX_new(TLS_method()), [](SSL_CTX* context) {
    if (const OpensslUse use; use) SSL_CTX_free(context);
  });
  SSL_CTX* context = owner.get();
  // Some distributions put P-384 first, which is several times slower.
  if (context == nullptr || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
      SSL_CTX_set1_groups_list(context, "X25519:P-256:P-384:P-521") != 1) {
    throw TlsFileError("OpenSSL offers no TLS 1.3: " + take_openssl_error());
  }
  // Disable resumption, so that every connection's certificate is verified against the current CAs.
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_max_cert_list(context, kMaxCertificateChainBytes);
  SSL_CTX_set_verify_depth(context, kMaxIntermediateCas);
  // The cell's CA may be an intermediate one: the company's root need not be trusted.
  X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_PARTIAL_CHAIN);
  return owner;
}

void use_certificate(SSL_CTX* context, const TlsFiles& files) {
  const std::vector<OwnedX509> chain = read_certificates(files.cert);
  const char* waiver = files.is_of_node
                           ? "--key-may-be-readable"
                           : "the environment variable HOLDFAST_KEY_MAY_BE_READABLE=true "
                             "(or lockctl's --key-may-be-readable)";
  const OwnedKey key = read_private_key(files.key, files.key_may_be_readable, waiver);
  // OpenSSL would silently omit the certificate, and the client would be unauthenticated.
  if (const std::string fault = fault_of_key(*key); !fault.empty()) {
    throw TlsFileError(fmt::format("{} {}", files.key, fault));
  }
  if (X509_check_private_key(chain[0].get(), key.get()) != 1) {
    ERR_clear_error();
    throw TlsFileError(fmt::format("{} is not the key of {}", files.key, files.cert));
  }
  bool is_used = SSL_CTX_use_certificate(context, chain[0].get()) == 1 &&
                 SSL_CTX_use_PrivateKey(context, key.get()) == 1;
  for (size_t i = 1; is_used && i < chain.size(); ++i) {
    is_used = SSL_CTX_add1_chain_cert(context, chain[i].get()) == 1;
  }
  if (!is_used) throw TlsFileError(fmt::format("{}: {}", files.cert, take_openssl_error()));
}

int pass_over_dates(int is_good, X509_STORE_CTX* check) {
  const int error = X509_STORE_CTX_get_error(check);
  return is_good != 0 || error == X509_V_ERR_CERT_HAS_EXPIRED ||
         error == X509_V_ERR_CERT_NOT_YET_VALID;
}

using Lifetimes = decltype(TlsContext::lifetimes);

// Verifies the node's own certificate in the same way as the other side will.
Lifetimes check_own_chain(SSL_CTX* context, const TlsFiles& files, int purpose) {
  STACK_OF(X509)* between = nullptr;
  SSL_CTX_get0_chain_certs(context, &between);
  const Owned<X509_STORE_CTX, X509_STORE_CTX_free> check(X509_STORE_CTX_new());
  X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context),
                      SSL_CTX_get0_certificate(context), between);
  X509_STORE_CTX_set_purpose(check.get(), purpose);
  X509_STORE_CTX_set_verify_cb(check.get(), pass_over_dates);  // A11
  if (X509_verify_cert(check.get()) != 1) {
    ERR_clear_error();
    const int error = X509_STORE_CTX_get_error(check.get());
    throw TlsFileError(
        error == X509_V_ERR_INVALID_PURPOSE
            ? fmt::format("the extended key usage of {} must allow both serverAuth and clientAuth",
                          files.cert)
            : fmt::format("{} is not signed by a CA in {}: {}", files.cert, files.cacert,
                          X509_verify_cert_error_string(error)));
  }
  Lifetimes lifetimes;
  const STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(check.get());
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    const Certificate read = read_certificate(*sk_X509_value(chain, i));
    lifetimes.emplace_back(read.begins_ms, read.expires_ms);
  }
  return lifetimes;
}

// The ALPN callback. Selecting the protocol tells a Holdfast client that this server is a node.
// Other clients, such as HTTP clients, get no protocol.
int select_client_protocol(SSL*, const unsigned char** chosen, unsigned char* chosen_size,
                           const unsigned char* offered, unsigned offered_size, void*) {
  const std::string_view list(reinterpret_cast<const char*>(offered), offered_size);
  if (list != protocol_list(kClientProtocol)) return SSL_TLSEXT_ERR_NOACK;
  *chosen = offered + 1;
  *chosen_size = offered[0];
  return SSL_TLSEXT_ERR_OK;
}

Lifetimes check_as_node(SSL_CTX* context, const TlsFiles& files,
                        const std::vector<std::string>& node_names) {
  X509& own = *SSL_CTX_get0_certificate(context);
  const Certificate read = read_certificate(own);
  if (!read.fault.empty() || std::ranges::count(node_names, read.principal.name) == 0) {
    throw TlsFileError(fmt::format(
        "{} is not a node's certificate: {}. `lockctl cert node HOST` makes one", files.cert,
        read.fault.empty()
            ? fmt::format("its name is {}, but the node-names setting allows only {}",
                          read.principal.name, fmt::join(node_names, ", "))
            : read.fault));
  }
  if (!files.host.empty() && !covers_host(own, files.host)) {
    throw TlsFileError(fmt::format("{} {}, which is the address that clients use for this node",
                                   files.cert, wrong_host_text(own, files.host)));
  }
  check_own_chain(context, files, X509_PURPOSE_SSL_SERVER);
  return check_own_chain(context, files, X509_PURPOSE_SSL_CLIENT);
}

TlsContext load_context(const TlsFiles& files) {
  const OpensslUse use;
  if (!use) throw TlsFileError(kOpensslIsGone);
  TlsContext loaded{new_openssl_context()};
  SSL_CTX* context = loaded.openssl.get();
  for (const OwnedX509& authority : read_certificates(files.cacert)) {
    X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority.get());
  }
  if (!files.is_of_node && files.cert.empty()) return loaded;
  use_certificate(context, files);
  const Certificate own = read_certificate(*SSL_CTX_get0_certificate(context));
  loaded.name = own.principal.name;
  loaded.certificate = own.principal.certificate;
  loaded.expires_ms = own.expires_ms;
  if (!files.is_of_node) return loaded;
  loaded.node_names = files.node_names;
  if (loaded.node_names.empty()) loaded.node_names.emplace_back(kNodeName);
  loaded.lifetimes = check_as_node(context, files, loaded.node_names);
  for (const auto& [begins_ms, ends_ms] : loaded.lifetimes) {
    loaded.expires_ms = std::min(loaded.expires_ms, ends_ms);
  }
  SSL_CTX_set_alpn_select_cb(context, select_client_protocol, nullptr);
  return loaded;
}

}  // namespace

Credentials::Credentials(TlsFiles files)
    : files_(std::move(files)),
      loaded_(stamps()),
      looked_at_(boottime_now()),
      context_(load_context(files_)) {}

Credentials::Stamps Credentials::stamps() const {
  Stamps all{};
  size_t next = 0;
  for (const std::string* path : {&files_.cacert, &files_.cert, &files_.key}) {
    struct stat file {};
    if (stat(path->c_str(), &file) != 0) file = {};
    all[next++] = static_cast<int64_t>(file.st_ino);
    all[next++] = file.st_size;
    all[next++] = file.st_ctim.tv_sec;
    all[next++] = file.st_ctim.tv_nsec;
  }
  return all;
}

const TlsContext& Credentials::current() {
  return boottime_now() - looked_at_ < kLookAtFilesEvery ? context_ : look();
}

const TlsContext& Credentials::look() {
  looked_at_ = boottime_now();
  const Stamps found = stamps();
  // Retry a failed load even with unchanged files: the process may have been out of descriptors.
  if (found == loaded_ && fault_.empty()) return context_;
  loaded_ = found;
  try {
    context_ = load_context(files_);
    fault_.clear();
  } catch (const TlsFileError& error) {
    fault_ = error.what();
  }
  return context_;
}

}  // namespace holdfast::rpc
