// The CA, certificate and key of a node or a client, as their files have them now.
//
// The files may be replaced at any time. A set that doesn't fit together is not used: the last good
// one stays. Not thread-safe, but a TlsContext is.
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
  std::string cacert;     // one certificate or several
  std::string cert, key;  // a client may have none
  bool is_of_node = false;
  std::string host;                          // that a node's certificate must cover; empty: none
  std::vector<std::string> node_names = {};  // of a node's cell; empty: kNodeName
  bool key_may_be_readable = false;

  auto operator<=>(const TlsFiles&) const = default;
};

// One good set of files, ready for handshakes.
struct TlsContext {
  std::shared_ptr<ssl_ctx_st> openssl;
  int64_t expires_ms = 0;  // when the own certificate ends, or a node's CA if that is earlier
  std::string name = {}, certificate = {};   // that the own certificate proves, and its fingerprint
  std::vector<std::string> node_names = {};  // empty: this side is a client, which isn't told them
  // Of a node's certificate and each CA above it: when it begins and ends, in unix ms.
  std::vector<std::pair<int64_t, int64_t>> lifetimes = {};
};

class Credentials {
 public:
  // Throws TlsFileError (certificate.h).
  explicit Credentials(TlsFiles files);

  // Looks at the files first, at most once a second.
  const TlsContext& current();
  // The same, but it looks now.
  const TlsContext& look();
  // The files are the ones in use, just now.
  bool is_as_loaded() const { return fault_.empty() && stamps() == loaded_; }
  // Why the files are not what is in use; empty: they are.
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
