#include "lockcore/store/wal_pages.h"

#include <string>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/checksum.h"
#include "lockcore/store/sqlite.h"
#include "lockcore/store/store_error.h"
#include "lockcore/store/wal_scan.h"

namespace holdfast::store {
namespace {

uint64_t place_of(uint64_t frame) {
  return kWalHeaderBytes + (frame - 1) * kFrameBytes;
}

}  // namespace

WalPages::WalPages(std::unique_ptr<File> wal, uint64_t frames) : wal_(std::move(wal)) {
  for (uint64_t frame = 1; frame <= frames; ++frame) {
    unsigned char number[4] = {};
    wal_->read_all(place_of(frame), number, sizeof number);
    uint64_t page = 0;
    for (const unsigned char byte : number) page = page << 8 | byte;
    frames_[page] = frame;
  }
}

void WalPages::read_frame(uint64_t frame, uint64_t offset, std::span<char> into) {
  const uint64_t at = place_of(frame) + kFrameHeaderBytes + offset;
  if (wal_->read_all(at, into.data(), into.size()) == into.size()) return;
  throw StoreError(StoreError::Kind::kIo, "the WAL ends before its frame " + std::to_string(frame) +
                                              ", which existed earlier");
}

bool WalPages::read(uint64_t offset, std::span<char> into) {
  HF_ASSERT(offset % kPageBytes + into.size() <= kPageBytes);
  const auto found = frames_.find(offset / kPageBytes + 1);
  if (found == frames_.end()) return false;
  read_frame(found->second, offset % kPageBytes, into);
  return true;
}

PageSum WalPages::last() {
  if (frames_.empty()) return {};
  const auto [page, frame] = *frames_.rbegin();
  std::string bytes(kPageBytes, '\0');
  read_frame(frame, 0, bytes);
  return {page, base::checksum(bytes)};
}

}  // namespace holdfast::store
