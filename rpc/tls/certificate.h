// What a certificate says about its owner (A1), and the files that hold certificates and keys.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "lockcore/base/principal.h"
#include "rpc/tls/openssl.h"

namespace holdfast::rpc {

// A file can't be used. The text names it, and says what would be right.
class TlsFileError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct Certificate {
  base::Principal principal;
  std::string fault;  // why it proves no name; empty: it does
  int64_t begins_ms = 0, expires_ms = 0;
};
Certificate read_certificate(X509& certificate);
// From when on a node warns of the end of a certificate with these dates.
int64_t expiry_notice_ms(int64_t begins_ms, int64_t ends_ms);

// The fingerprints that `certificate` has when its signature is written in another valid way.
// Anybody can do that, without the key of `issuer`. No other thread may use `certificate` now.
std::vector<std::string> other_fingerprints(X509& certificate, X509& issuer);

// Why this can't be a CN or an O, as the end of a sentence; empty: it can.
std::string fault_of_name(std::string_view name);
// The same for any name that a certificate can prove: a CN, uri:URI or dns:HOST.
std::string fault_of_node_name(std::string_view name);
// The DNS names and IP addresses that it is for.
std::vector<std::string> hosts_of(X509& certificate);
bool covers_host(X509& certificate, const std::string& host);
// Says that the certificate is not for this host: "is for [a, b], not for c".
std::string wrong_host_text(X509& certificate, const std::string& host);
// Why no TLS client takes this wildcard, as a sentence; empty: they do, or it is no wildcard.
std::string fault_of_wildcard(std::string_view pattern);
// Why TLS 1.3 can't sign with this key, as the end of a sentence; empty: it can.
std::string fault_of_key(EVP_PKEY& key);
std::string issuer_of(X509& certificate);
// "2031-05-17 09:30 UTC"
std::string utc_text(int64_t unix_ms);

// True if somebody gave the text of a key in place of a file's name. Never print such a value.
bool looks_like_key_text(std::string_view value);

// These read PEM, and throw TlsFileError. There is at least one certificate.
std::vector<OwnedX509> read_certificates(const std::string& path);
// Refuses a file that everybody may read, unless `may_be_readable`. The error names `waiver`, the
// setting with which the user can allow such a file, if there is one.
OwnedKey read_private_key(const std::string& path, bool may_be_readable = false,
                          std::string_view waiver = {});

}  // namespace holdfast::rpc
