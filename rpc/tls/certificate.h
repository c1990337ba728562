// Extracts the identity from a certificate (A1), and reads certificate and key files.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "lockcore/base/principal.h"
#include "rpc/tls/openssl.h"

namespace holdfast::rpc {

// Thrown if a TLS file is unusable. The message names the file, and says what is expected.
class TlsFileError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct Certificate {
  base::Principal principal;
  std::string fault;  // why the certificate has no valid identity; empty if it has one
  int64_t begins_ms = 0, expires_ms = 0;
};
Certificate read_certificate(X509& certificate);
// The time at which a node starts to warn about the expiry of a certificate with these dates.
int64_t expiry_notice_ms(int64_t begins_ms, int64_t ends_ms);

// The fingerprints that `certificate` would have with the other valid encodings of its signature,
// which anybody can compute without the issuer's key. No other thread may use `certificate`
// meanwhile.
std::vector<std::string> other_fingerprints(X509& certificate, X509& issuer);

// Returns why `name` is not a valid CN or O, as a phrase such as "is empty", or "" if it is valid.
std::string fault_of_name(std::string_view name);
// Like fault_of_name(), but for any certificate identity: a CN, uri:URI or dns:HOST.
std::string fault_of_node_name(std::string_view name);
// The DNS names and IP addresses that the certificate is valid for.
std::vector<std::string> hosts_of(X509& certificate);
bool covers_host(X509& certificate, const std::string& host);
// Describes a host name mismatch: "is for [a, b], not for c".
std::string wrong_host_text(X509& certificate, const std::string& host);
// Returns why TLS clients reject this wildcard, or "" if it is valid or is not a wildcard.
std::string fault_of_wildcard(std::string_view pattern);
// Returns why TLS 1.3 can't sign with this key, as a phrase without a subject, or "" if it can.
std::string fault_of_key(EVP_PKEY& key);
std::string issuer_of(X509& certificate);
// Formats a time as "2031-05-17 09:30 UTC".
std::string utc_text(int64_t unix_ms);

// True if `value` looks like a key's contents rather than a file name. Never print such a value.
bool looks_like_key_text(std::string_view value);

// Reads one or more certificates from a PEM file. Throws TlsFileError.
std::vector<OwnedX509> read_certificates(const std::string& path);
// Reads a PEM key, or throws TlsFileError. Rejects a world-readable file unless `may_be_readable`.
// The error mentions `waiver`, if given: the setting that allows such a file.
OwnedKey read_private_key(const std::string& path, bool may_be_readable = false,
                          std::string_view waiver = {});

}  // namespace holdfast::rpc
