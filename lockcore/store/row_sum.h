// The checksum of one database row: over the table's name and every column, in order.
#pragma once

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

#include "lockcore/base/checksum.h"

namespace holdfast::store {

// Add the columns in order, take the sum, start over. Texts carry their length, so that bytes can't
// move from one column to the next unnoticed.
class RowSum {
 public:
  explicit RowSum(std::string_view table) : seed_(base::checksum(table)) {}

  void add(uint64_t value) { append(&value, sizeof value); }
  void add(std::string_view text) {
    add(uint64_t{text.size()});
    if (!text.empty()) append(text.data(), text.size());
  }
  // For a column that doesn't count after all: back to what was there before it.
  size_t size() const { return size_; }
  void cut(size_t size) { size_ = size; }
  uint64_t take() { return base::checksum(bytes_.data(), std::exchange(size_, 0), seed_); }

 private:
  // std::string::append is a call into the library, and a start adds millions of columns.
  void append(const void* data, size_t size) {
    constexpr size_t kSpareBytes = 240;
    if (bytes_.size() - size_ < size) bytes_.resize(size_ + size + kSpareBytes);
    std::memcpy(bytes_.data() + size_, data, size);
    size_ += size;
  }

  const uint64_t seed_;
  std::string bytes_;  // kept between rows: no allocation per row
  size_t size_ = 0;    // of bytes_, so much belongs to the row at hand
};

}  // namespace holdfast::store
