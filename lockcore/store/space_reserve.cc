#include "lockcore/store/space_reserve.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/store/log_db.h"
#include "lockcore/store/store_error.h"

namespace holdfast::store {
namespace {

constexpr uint64_t kMostBytes = 16 * 1024 * 1024;
constexpr uint64_t kPartOfDisk = 8;
// Thresholds for the free space, in multiples of the reserve's size, with the reserve file counted
// as free. The file is deleted below kShort, and recreated at kEnough.
constexpr uint64_t kShort = 2;
constexpr uint64_t kEnough = 3;
// The disk is low if its free space is less than kLow reserves, a tenth of the disk (at most
// kLowBytes), or what a snapshot may need.
constexpr uint64_t kLow = 4;
constexpr uint64_t kLowPart = 10;
constexpr uint64_t kLowBytes = 1024 * 1024 * 1024;
// The minimum of low_mark(). With less, a few large values could fill the disk without a warning.
constexpr uint64_t kLeastRoom = 16 * 1024 * 1024;
// The space allowed for the WAL during a snapshot is capped at a quarter of the disk. Otherwise a
// small disk would count as low even when empty.
constexpr uint64_t kSnapshotWalPart = 4;
// The bytes of state.db that one byte of commands is assumed to take. This is the worst case for
// keys: a value of just over 1 kB takes a 4 kB overflow page, a part of a leaf page, and an event.
// Earlier writes are no guide, because the next values may have another size.
constexpr uint64_t kRowBytesPerByte = 7;
// The bytes that a busy cell may still propose before the leader hears that a disk is nearly full.
constexpr uint64_t kBytesUnderWay = 2 * base::kMaxBytesInFlight;
// accept() checks the disk at most once per kBetweenLooks, and only within kFarFromFull of full.
constexpr auto kBetweenLooks = std::chrono::milliseconds(5);
constexpr uint64_t kFarFromFull = 256 * 1024 * 1024;

}  // namespace

uint64_t reserve_bytes(uint64_t disk_bytes) {
  return std::min(disk_bytes / kPartOfDisk, kMostBytes);
}

uint64_t low_mark(uint64_t disk_bytes, uint64_t record_bytes, bool was_low) {
  const uint64_t snapshot_wal = std::min(disk_bytes / kSnapshotWalPart, base::kMaxSnapshotWalBytes);
  const uint64_t little =
      std::max({kLeastRoom, kLow * reserve_bytes(disk_bytes),
                std::min(disk_bytes / kLowPart, kLowBytes), record_bytes + snapshot_wal});
  return was_low ? little + little / 4 : little;
}

SpaceReserve::SpaceReserve(std::string dir, FileSystem& files, Clock clock)
    : dir_(std::move(dir)),
      path_(dir_ + "/" + kReserveFile),
      files_(files),
      clock_(std::move(clock)),
      kept_(files.bytes(path_)) {
  if (!judge(files_.room(dir_))) give_up();
  shown_ = space_;
}

// Each row is written twice: into the WAL, and from there into the main file.
uint64_t SpaceReserve::Pending::bytes_to_come(bool takes_free_pages) const {
  const uint64_t under_way = std::min(accepted, kBytesUnderWay);
  const uint64_t of_log = std::min(accepted, LogDb::kWalBytes) + under_way;
  const uint64_t rows = kRowBytesPerByte * (accepted + under_way);
  const uint64_t of_wal = rows - std::min(rows, record.free_wal);
  const uint64_t of_main = rows - std::min(rows, takes_free_pages ? record.free_pages : 0);
  return of_log + of_wal + of_main + record.uncopied;
}

SpaceReserve::Pending SpaceReserve::pending() const {
  const std::lock_guard lock(pending_mutex_);
  return pending_;
}

bool SpaceReserve::judge(const Room& room) {
  if (room.size == 0) return true;
  const uint64_t reserve = reserve_bytes(room.size);
  const Pending now = pending();
  space_.size = room.size;
  space_.available = room.free;
  space_.history = now.record.history;
  // Count at most `reserve` bytes of the reserve file as free. A larger file, which was created on
  // a larger disk, would hide that this disk is full.
  space_.free = room.free + std::min(kept_, reserve);
  space_.is_low = space_.free < low_mark(room.size, now.record.bytes, space_.is_low);
  // A transaction may copy every page of state.db into the WAL, even if it only deletes. New rows
  // count twice, so that the node slows a burst down well before it would have to reject it.
  space_.is_tight = space_.free < kLow * reserve + now.record.bytes + 2 * now.bytes_to_come(false);
  // Free pages can hold new rows, but not the WALs or the log, which need real free space.
  const uint64_t with_pages = (space_.is_short ? kEnough : kShort) * reserve;
  const uint64_t without_pages = reserve + (space_.is_short ? reserve / 4 : 0);
  space_.is_short = space_.free + now.record.free_pages < with_pages + now.bytes_to_come(false) ||
                    space_.free < without_pages + now.bytes_to_come(true);
  const uint64_t for_file = (kept_ == 0 ? kEnough : kShort) * reserve;
  return !space_.is_short && space_.free >= for_file + now.bytes_to_come(true);
}

SpaceReserve::Space SpaceReserve::space() const {
  const std::lock_guard lock(pending_mutex_);
  return shown_;
}

void SpaceReserve::on_change(std::function<void()> call) {
  const std::lock_guard lock(mutex_);
  on_change_ = std::move(call);
}

void SpaceReserve::accept(base::Slot through, uint64_t bytes) {
  if (bytes == 0) return;
  uint64_t to_come = 0;
  {
    const std::lock_guard lock(pending_mutex_);
    accepted_.emplace_back(through, bytes);
    pending_.accepted += bytes;
    to_come = pending_.bytes_to_come(false);
  }
  const std::lock_guard lock(mutex_);
  const bool is_near = space_.free < kFarFromFull + 2 * to_come;
  if (is_near && clock_() - looked_at_ >= kBetweenLooks) look_locked();
}

void SpaceReserve::recorded(base::Slot through, const FileUse& record) {
  const std::lock_guard lock(pending_mutex_);
  for (; !accepted_.empty() && accepted_.front().first <= through; accepted_.pop_front()) {
    pending_.accepted -= accepted_.front().second;
  }
  pending_.record = record;
}

void SpaceReserve::set_record(const FileUse& record) {
  const std::lock_guard lock(pending_mutex_);
  pending_.record = record;
}

SpaceReserve::Space SpaceReserve::look() {
  const std::lock_guard lock(mutex_);
  return look_locked();
}

bool SpaceReserve::has_room_for(uint64_t bytes) {
  const Space now = look();
  return now.size == 0 || now.free >= bytes + kEnough * reserve_bytes(now.size);
}

SpaceReserve::Space SpaceReserve::look_locked() {
  looked_at_ = clock_();
  const Space before = space_;
  if (!judge(files_.room(dir_))) {
    give_up();
  } else if (kept_ == 0) {
    keep_back(reserve_bytes(space_.size));
  }
  {
    const std::lock_guard lock(pending_mutex_);
    shown_ = space_;
  }
  const bool has_changed = space_.is_low != before.is_low || space_.is_short != before.is_short ||
                           space_.is_tight != before.is_tight;
  if (has_changed && on_change_) on_change_();
  return space_;
}

void SpaceReserve::give_up() {
  if (kept_ == 0) return;
  files_.remove(path_);
  kept_ = 0;
}

// Creates the reserve file. A failure is ignored, because the node can run without one.
void SpaceReserve::keep_back(uint64_t reserve) {
  if (reserve == 0) return;
  try {
    files_.remove(path_);
    files_.create(path_)->allocate(reserve);
    kept_ = reserve;
  } catch (const StoreError&) {
    files_.remove(path_);
  }
}

}  // namespace holdfast::store
