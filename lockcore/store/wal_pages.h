// An index of the pages in a WAL. A checkpoint copies them into the main file, in order of page
// number. Until then they supersede the main file's versions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>

#include "lockcore/store/file_system.h"

namespace holdfast::store {

struct PageSum {
  uint64_t page = 0;  // from 1; 0: none
  uint64_t sum = 0;
  bool operator==(const PageSum&) const = default;
};

// The pages as of the WAL's first `frames` frames. The WAL may grow while this object is in use,
// but must not be reset.
class WalPages {
 public:
  WalPages(std::unique_ptr<File> wal, uint64_t frames);

  // Reads bytes of the database, within one page. Returns false if the WAL doesn't have that page.
  bool read(uint64_t offset, std::span<char> into);
  // The page that a checkpoint copies last.
  PageSum last();

 private:
  void read_frame(uint64_t frame, uint64_t offset, std::span<char> into);

  std::unique_ptr<File> wal_;
  std::map<uint64_t, uint64_t> frames_;  // maps each page to its newest frame
};

}  // namespace holdfast::store
