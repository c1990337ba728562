// Making keys and certificates, and writing them to files: for `lockctl cert`, and for tests.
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

// A new key and its certificate. Without a `ca` it signs itself. Throws TlsFileError.
Issued issue(const Subject& subject, const Issued* ca);

// Writes STEM.key, which only its owner may read, and STEM.crt. Each replaces a file of its name in
// one step. Throws TlsFileError.
void save(const Issued& issued, const std::string& stem);
// The same for a certificate without its key.
void save_certificate(X509& certificate, const std::string& path);

}  // namespace holdfast::rpc
