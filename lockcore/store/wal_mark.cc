#include "lockcore/store/wal_mark.h"

#include <cstddef>
#include <filesystem>
#include <string_view>
#include <utility>

#include "lockcore/base/checksum.h"

namespace holdfast::store {
namespace {

// The file has these two, one after the other; older releases know the first alone. A kill may
// leave half of one, but only while the WAL, just synced, is whole: then a start asks nothing of it
// (LogDb's check_boot()).
struct WalPart {
  uint64_t salt = 0;
  uint64_t frames = 0;
  uint64_t sum = 0;  // 0 in a new file
};
struct MainPart {
  uint64_t reached = 0;
  uint64_t copied = 0;
  uint64_t page = 0;
  uint64_t page_sum = 0;
  uint64_t sum = 0;
};

template <class Record>
uint64_t sum_of_record(const Record& record) {
  return base::checksum(&record, offsetof(Record, sum));
}

template <class Record>
std::string_view bytes_of_record(const Record& record) {
  return {reinterpret_cast<const char*>(&record), sizeof record};
}

}  // namespace

WalMarkFile::WalMarkFile(FileSystem& files, std::string path)
    : files_(files), path_(std::move(path)), file_(files.open(path_)) {
  WalPart record;
  if (!file_ || file_->read_all(0, &record, sizeof record) != sizeof record) return;
  const bool is_new = record.salt == 0 && record.frames == 0 && record.sum == 0;
  if (is_new || sum_of_record(record) == record.sum) found_ = WalMark{record.salt, record.frames};
  MainPart main;
  const bool has_main = file_->read_all(sizeof record, &main, sizeof main) == sizeof main;
  if (has_main && sum_of_record(main) == main.sum) {
    found_main_ = MainMark{main.reached, main.copied, {main.page, main.page_sum}};
  }
  file_->map(sizeof record);
}

void WalMarkFile::put(WalMark mark) {
  if (!file_) make();
  WalPart record{mark.salt, mark.frames, 0};
  record.sum = sum_of_record(record);
  file_->write(0, bytes_of_record(record));
}

void WalMarkFile::put(const MainMark& mark) {
  if (!file_) make();
  MainPart record{mark.reached, mark.copied, mark.last_page.page, mark.last_page.sum, 0};
  record.sum = sum_of_record(record);
  file_->write(sizeof(WalPart), bytes_of_record(record));
  file_->sync();
}

void WalMarkFile::make() {
  file_ = files_.create(path_);
  file_->write(0, bytes_of_record(WalPart{}));
  file_->sync();
  files_.sync_directory(std::filesystem::path(path_).parent_path());
  file_->map(sizeof(WalPart));
}

}  // namespace holdfast::store
