// Reserves disk space for the node in a file, which is deleted before the disk fills up.
//
// While the disk is nearly full (is_short), no data may be added, and the freed space lets releases
// and renewals continue for a long time. The file is recreated once there is enough space again.
//
// A command uses most of its space long after it was accepted: its rows reach state.db's WAL a
// second later, and the main file later still. That space is counted in advance, for the worst
// case. Free pages in state.db count as free space, so deleting keys ends a shortage.
//
// SpaceReserve is thread-safe. It queries the file system at most a few hundred times a second.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <string>
#include <utility>

#include "lockcore/base/ids.h"
#include "lockcore/store/file_system.h"

namespace holdfast::store {

inline constexpr const char* kReserveFile = "reserve";

// The size of the reserve on a disk of this size: 16 MiB, or an eighth of a small disk.
uint64_t reserve_bytes(uint64_t disk_bytes);

// The free space below which a disk counts as low, if state.db takes `record_bytes`. The threshold
// is higher if the disk was already low, so that the warning doesn't flap.
uint64_t low_mark(uint64_t disk_bytes, uint64_t record_bytes, bool was_low);

// The most space that the log's old rows and the history may each take. Users can't delete either,
// so they must never be what fills the disk.
constexpr uint64_t share_of_disk(uint64_t disk_bytes) {
  return disk_bytes / 8;
}

class SpaceReserve {
 public:
  using Clock = std::function<std::chrono::steady_clock::time_point()>;

  // `dir` need not exist yet. If space is short, deletes the reserve file of an earlier process, so
  // that a node that exited on a full disk can restart.
  explicit SpaceReserve(std::string dir, FileSystem& files = FileSystem::real(),
                        Clock clock = std::chrono::steady_clock::now);

  struct Space {
    uint64_t size = 0;       // of the disk; 0: not known
    uint64_t free = 0;       // including the reserve
    bool is_low = false;     // space should be freed: a snapshot might not fit
    bool is_short = false;   // nearly full: no data may be added
    bool is_tight = false;   // a large transaction of state.db might not fit into its WAL
    uint64_t available = 0;  // excluding the reserve
    uint64_t history = 0;    // see FileUse
    bool operator==(const Space&) const = default;
  };
  Space space() const;  // as of the last check; never waits for the disk
  // Sets a callback, which runs on whichever thread finds that a flag of Space has changed.
  void on_change(std::function<void()> call);

  Space look();
  // Whether a file of this size fits. True if the disk's size is unknown.
  bool has_room_for(uint64_t bytes);
  // Reports that `bytes` of commands, through slot `through`, are about to be written to log.db.
  void accept(base::Slot through, uint64_t bytes);
  // Reports that state.db is written through slot `through`.
  void recorded(base::Slot through, const FileUse& record);
  // Call this after any other change of state.db's files, such as a checkpoint.
  void set_record(const FileUse& record);

 private:
  // The data that has yet to be written, and the space that state.db's files already have for it.
  struct Pending {
    uint64_t accepted = 0;  // bytes of commands that state.db doesn't have yet
    FileUse record;

    uint64_t bytes_to_come(bool takes_free_pages) const;
  };

  Pending pending() const;
  Space look_locked();
  // Updates space_. Returns whether the disk has enough space for the reserve file.
  bool judge(const Room& room);
  void give_up();
  void keep_back(uint64_t reserve);

  const std::string dir_;
  const std::string path_;
  FileSystem& files_;
  const Clock clock_;
  mutable std::mutex pending_mutex_;  // guards the next three fields; never held during I/O
  Space shown_;
  Pending pending_;
  std::deque<std::pair<base::Slot, uint64_t>> accepted_;
  mutable std::mutex mutex_;
  // mutex_ guards the remaining fields.
  Space space_;
  std::chrono::steady_clock::time_point looked_at_;
  uint64_t kept_ = 0;  // the size of the reserve file
  std::function<void()> on_change_;
};

}  // namespace holdfast::store
