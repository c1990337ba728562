// Creates keys and certificates, and writes them to files, for `lockctl cert` and for tests.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "rpc/tls/openssl.h"

namespace holdfast::rpc {

struct Issued {
  OwnedX509 certificate;
  OwnedKey key;
};

struct Subject {
  enum class Kind : uint8_t { kCa, kNode, kClient } kind = Kind::kCa;
  std::string name;
  std::vector<std::string> groups;  // without the @
  std::vector<std::string> hosts;   // DNS names and IP addresses
  uint64_t days = 0;
};

// Creates a key and its certificate, which is self-signed if `ca` is null. Throws TlsFileError.
Issued issue(const Subject& subject, const Issued* ca);

// Writes STEM.key, which only its owner may read, and STEM.crt. Each file is replaced atomically.
// Throws TlsFileError.
void save(const Issued& issued, const std::string& stem);
// Atomically writes a certificate without its key. Throws TlsFileError.
void save_certificate(X509& certificate, const std::string& path);

}  // namespace holdfast::rpc
