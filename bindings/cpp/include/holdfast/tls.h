// How a client proves its name (docs/tls.md).
#pragma once

#include <memory>
#include <string>
#include <type_traits>
#include <utility>

#include <holdfast/results.h>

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

}  // namespace holdfast
