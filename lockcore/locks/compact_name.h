// The name of a lock: a million of them are kept, so each takes a pointer and its own bytes, where
// a std::string would take half as much again.
#pragma once

#include <compare>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>

namespace holdfast::locks {

class CompactName {
 public:
  explicit CompactName(std::string_view name) : bytes_(new char[sizeof(uint32_t) + name.size()]) {
    const auto size = static_cast<uint32_t>(name.size());
    std::memcpy(bytes_.get(), &size, sizeof size);
    std::memcpy(bytes_.get() + sizeof size, name.data(), size);
  }

  operator std::string_view() const {
    uint32_t size = 0;
    std::memcpy(&size, bytes_.get(), sizeof size);
    return {bytes_.get() + sizeof size, size};
  }
  bool starts_with(std::string_view prefix) const {
    return std::string_view(*this).starts_with(prefix);
  }

  friend bool operator==(const CompactName& a, std::string_view b) {
    return std::string_view(a) == b;
  }
  friend std::strong_ordering operator<=>(const CompactName& a, std::string_view b) {
    return std::string_view(a) <=> b;
  }
  friend std::strong_ordering operator<=>(const CompactName& a, const CompactName& b) {
    return a <=> std::string_view(b);
  }
  friend std::string operator+(std::string text, const CompactName& name) {
    return text.append(name);
  }

 private:
  std::unique_ptr<char[]> bytes_;  // the size, then the text
};

}  // namespace holdfast::locks
