// The CA, certificate and key of a node or a client, reloaded when their files change.
//
// The files may be replaced at any time. If the new ones are invalid or don't match, the last valid
// set stays in use. Credentials is not thread-safe, but a TlsContext is.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/time.h"

struct ssl_ctx_st;

namespace holdfast::rpc {

struct TlsFiles {
  std::string cacert;     // one or more CA certificates
  std::string cert, key;  // optional for a client
  bool is_of_node = false;
  std::string host;                          // a node's certificate must cover it, if set
  std::vector<std::string> node_names = {};  // the setting node-names; empty: kNodeName
  bool key_may_be_readable = false;

  auto operator<=>(const TlsFiles&) const = default;
};

// A validated set of TLS files, loaded and ready for handshakes.
struct TlsContext {
  std::shared_ptr<ssl_ctx_st> openssl;
  int64_t expires_ms = 0;  // when this side's certificate expires, or a node's CA if earlier
  std::string name = {}, certificate = {};   // this side's identity and fingerprint
  std::vector<std::string> node_names = {};  // empty for a client, which doesn't know them
  // The validity periods of a node's certificate and of each CA in its chain, in unix ms.
  std::vector<std::pair<int64_t, int64_t>> lifetimes = {};
};

class Credentials {
 public:
  // Throws TlsFileError (certificate.h).
  explicit Credentials(TlsFiles files);

  // Returns the context, after checking the files for changes at most once a second.
  const TlsContext& current();
  // Like current(), but always checks the files.
  const TlsContext& look();
  // Whether the files on disk are, at this moment, the ones in use.
  bool is_as_loaded() const { return fault_.empty() && stamps() == loaded_; }
  // Why the last reload failed, or "" if it succeeded.
  const std::string& fault() const { return fault_; }

 private:
  using Stamps = std::array<int64_t, 12>;
  Stamps stamps() const;

  TlsFiles files_;
  Stamps loaded_;  // taken before the files were last read
  base::Instant looked_at_;
  TlsContext context_;
  std::string fault_;
};

}  // namespace holdfast::rpc
