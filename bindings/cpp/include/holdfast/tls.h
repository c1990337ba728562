// How a client proves its name, and what nodes tell about TLS (docs/tls.md).
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include <holdfast/spare.h>

namespace holdfast {

// The name of a file, made from any string or path. It takes one word, which is zero when it is
// empty: so it fits into the room that an older program leaves in a struct (spare.h).
class FileName {
 public:
  FileName() = default;
  template <class Text, class = std::enable_if_t<std::is_convertible_v<Text, std::string>>>
  FileName(const Text& text) : text_(std::make_unique<std::string>(text)) {}
  FileName(const FileName& other) : FileName(other.string()) {}
  FileName(FileName&&) noexcept = default;
  FileName& operator=(FileName other) noexcept {
    text_ = std::move(other.text_);
    return *this;
  }

  std::string string() const { return text_ ? *text_ : std::string(); }
  bool empty() const { return !text_ || text_->empty(); }

 private:
  std::unique_ptr<std::string> text_;
};

// Files in PEM form. They are read again when they change.
struct TlsOptions {
  FileName cacert = {};  // the cell's CA, or several; with it, TCP connections always use TLS
  FileName cert = {};    // with `key`; without them the client's name is "*"
  FileName key = {};
};

// As whom the cell takes a client's calls.
struct Identity {
  std::string name;                 // "alice", "unix:alice", or "*" without a proof
  std::vector<std::string> groups;  // "@billing", "@unix:ops"
  std::string via;                  // what proves the name: "tls", "unix" or "none"
  std::string certificate;          // "cert:" and its SHA-256; empty without one
  int64_t expires_at_ms = 0;        // wall time at which it or its CA ends; 0: there is none
  bool expired = false;             // the client may renew and release, and gets nothing new
  bool local_admin = false;         // root or the daemon's user, on a unix socket
  Spare<> spare = {};
};

// How one node is protected.
struct Protection {
  struct PlainHost {
    std::string host;
    uint64_t connections = 0;          // that are open now
    std::chrono::milliseconds age{0};  // since the last one was open
  };
  std::string tls;                        // "off", "optional", "required"; empty: it didn't answer
  int64_t certificate_expires_at_ms = 0;  // wall time; 0: it has none
  std::vector<std::string> warnings;      // it is open to strangers, its certificate ends soon, ...
  std::vector<PlainHost> without_tls;     // while TLS is optional: who came without it lately
  Spare<> spare = {};
};

}  // namespace holdfast
