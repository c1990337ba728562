// A string field that is empty in nearly every row. It takes one word instead of four.
#pragma once

#include <memory>
#include <string>
#include <string_view>

namespace holdfast::base {

class RareText {
 public:
  RareText() = default;
  explicit RareText(std::string_view text)
      : text_(text.empty() ? nullptr : std::make_unique<const std::string>(text)) {}
  RareText(const RareText& other) : RareText(std::string_view(other)) {}
  RareText(RareText&&) = default;
  RareText& operator=(RareText other) {
    text_.swap(other.text_);
    return *this;
  }
  ~RareText() = default;

  operator std::string_view() const { return text_ ? *text_ : std::string_view(""); }
  bool operator==(const RareText& other) const {
    return std::string_view(*this) == std::string_view(other);
  }

 private:
  std::unique_ptr<const std::string> text_;
};

}  // namespace holdfast::base
