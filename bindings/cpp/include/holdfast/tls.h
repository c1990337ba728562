// The TLS settings with which a client authenticates (docs/tls.md).
#pragma once

#include <memory>
#include <string>
#include <type_traits>
#include <utility>

#include <holdfast/results.h>

namespace holdfast {

// A file name, constructed from any string or path. It occupies one word, which is zero by default,
// so that it fits into the reserved space of an older program's struct (spare.h).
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

// Paths of PEM files. The files are reloaded when they change.
struct TlsOptions {
  FileName cacert = {};  // the cell's CA certificates; if set, TCP connections always use TLS
  FileName cert = {};    // used with `key`; without them the client's identity is "*"
  FileName key = {};
};

}  // namespace holdfast
