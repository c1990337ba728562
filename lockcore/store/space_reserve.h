// A part of the disk that is kept back for the node: a file that is removed when little is left,
// before a write fails.
//
// From then on nothing may be added that stays (is_short), while what ends and what only goes on
// finds room for a long time. Once there is room again the file is made anew.
//
// A command takes most of its room long after it was accepted: state.db's WAL gets its rows a
// second later, and the main file later still. That room is counted in advance, by how much the
// last large write really took. Free pages of state.db count as room, so deleting keys ends a
// shortage.
//
// Any thread may call it. It costs a call to the system a few hundred times a second at most.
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

// How much is kept back on a disk of this size: 16 MiB, or an eighth of a small one.
uint64_t reserve_bytes(uint64_t disk_bytes);

// A disk with less free space is low, if state.db takes `record_bytes`. A disk that was low
// needs more, else the warning would come and go.
uint64_t low_mark(uint64_t disk_bytes, uint64_t record_bytes, bool was_low);

// The log's old rows and the history may each take so much of a disk. Nobody can delete either, so
// they must never be what fills it.
constexpr uint64_t share_of_disk(uint64_t disk_bytes) {
  return disk_bytes / 8;
}

class SpaceReserve {
 public:
  using Clock = std::function<std::chrono::steady_clock::time_point()>;

  // `dir` need not exist yet. Removes what an earlier process kept back if that is needed now: else
  // a node that the full disk ended could not start on it.
  explicit SpaceReserve(std::string dir, FileSystem& files = FileSystem::real(),
                        Clock clock = std::chrono::steady_clock::now);

  struct Space {
    uint64_t size = 0;       // of the disk; 0: not known
    uint64_t free = 0;       // with what is kept back
    bool is_low = false;     // it is time to make room: a snapshot might not fit
    bool is_short = false;   // the reserve is given up
    uint64_t available = 0;  // without what is kept back
    uint64_t history = 0;    // see FileUse
    bool operator==(const Space&) const = default;
  };
  Space space() const;  // as of the last look; never waits for the disk
  // Called by whichever thread finds that is_low or is_short has changed.
  void on_change(std::function<void()> call);

  Space look();
  // For a file of this size, as far as is known.
  bool has_room_for(uint64_t bytes);
  // So many bytes of commands, through this slot, are about to be written into log.db.
  void accept(base::Slot through, uint64_t bytes);
  // state.db has everything through this slot. The write added `wal_bytes` to its WAL.
  void recorded(base::Slot through, uint64_t wal_bytes, const FileUse& record);
  // After anything else that changes state.db's files, such as a checkpoint.
  void set_record(const FileUse& record);

 private:
  // What is not on the disk yet, and the room that state.db's files have for it.
  struct Pending {
    uint64_t accepted = 0;  // bytes of commands that state.db doesn't have yet
    double copies = 0;      // bytes of rows for each of these bytes
    FileUse record;

    uint64_t bytes_to_come(bool takes_free_pages) const;
  };

  Pending pending() const;
  Space look_locked();
  // Returns whether the disk has room for the reserve's file.
  bool judge(const Room& room);
  void give_up();
  void keep_back(uint64_t reserve);

  const std::string dir_;
  const std::string path_;
  FileSystem& files_;
  const Clock clock_;
  mutable std::mutex pending_mutex_;  // for the next three; never held while the disk is asked
  Space shown_;
  Pending pending_;
  std::deque<std::pair<base::Slot, uint64_t>> accepted_;
  mutable std::mutex mutex_;
  // All under the mutex.
  Space space_;
  std::chrono::steady_clock::time_point looked_at_;
  uint64_t kept_ = 0;  // bytes of the file
  std::function<void()> on_change_;
};

}  // namespace holdfast::store
