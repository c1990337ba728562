// The files of the data directory, as far as the store touches them without SQLite. A seam: tests
// put a disk of their own here and under SQLite, and so see and fail every operation.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::store {

// One open file. Every call throws StoreError that names it: kFull, or kIo.
class File {
 public:
  virtual ~File() = default;
  // How many bytes were read: maybe fewer than asked for, none only at the end.
  virtual size_t read(uint64_t offset, void* into, size_t size) = 0;
  virtual void write(uint64_t offset, std::string_view bytes) = 0;
  virtual void sync() = 0;
  // P11: what is read next comes from the disk. Only what was synced is dropped.
  virtual void drop_cache() = 0;
  virtual uint64_t size() = 0;
  // From now on what is written into the first `size` bytes, which are there, goes through memory
  // that is shared with the file: as good as before, but for a call to the system each time.
  virtual void map(size_t /*size*/) {}
  // Grows the file to this size, with room on the disk for every byte of it.
  virtual void allocate(uint64_t size) = 0;

  // Reads on until everything asked for is there, or the file ends.
  size_t read_all(uint64_t offset, void* into, size_t size);
};

// Of the disk where a directory is, or will be.
struct Room {
  uint64_t size = 0;  // 0: nobody knows
  uint64_t free = 0;  // for this user
};

// How a database with a WAL uses its files.
struct FileUse {
  uint64_t bytes = 0;       // of the pages that hold something
  uint64_t free_pages = 0;  // bytes of the pages that new rows take first
  uint64_t uncopied = 0;    // by how much the next checkpoint makes the main file grow
  uint64_t free_wal = 0;    // bytes of the WAL's file that new transactions overwrite
  uint64_t history = 0;     // of state.db: bytes of the names, notes and values of its events
};

// Held, it keeps every other process out of a data directory.
class DirectoryHold {
 public:
  virtual ~DirectoryHold() = default;
};

// Every call throws StoreError that names the path.
class FileSystem {
 public:
  virtual ~FileSystem() = default;
  // The operating system's; without any state.
  static FileSystem& real();

  // Under which name SQLite finds this file system; null: its default.
  virtual const char* sqlite_vfs() const = 0;
  // Creates the directory (0700) if it is missing. Throws kInUse with the holder's pid.
  virtual std::unique_ptr<DirectoryHold> hold(const std::string& dir) = 0;
  // Whether somebody does so now.
  virtual bool is_held(const std::string& dir) = 0;
  // To read and write; null: there is no such file.
  virtual std::unique_ptr<File> open(const std::string& path) = 0;
  // The same where nothing may be written.
  virtual std::unique_ptr<File> open_to_read(const std::string& path) = 0;
  // A new and empty one (0600); fails if there is one.
  virtual std::unique_ptr<File> create(const std::string& path) = 0;
  virtual bool exists(const std::string& path) = 0;
  virtual uint64_t bytes(const std::string& path) = 0;                // 0 if it isn't there
  virtual std::vector<std::string> list(const std::string& dir) = 0;  // names
  virtual void remove(const std::string& path) = 0;                   // if it is there
  virtual void rename(const std::string& from, const std::string& to) = 0;
  virtual Room room(const std::string& dir) = 0;
  // Makes durable which files are in it.
  virtual void sync_directory(const std::string& dir) = 0;
};

// True only if there certainly is nothing at this path. False also for a dangling link on the way,
// and for a folder that may not be entered.
bool is_missing(const std::string& path);

// Root works in the data directory of a service, and the service must open what root leaves. So as
// root, this gives the file to the owner of the directory that it is in.
void give_to_directory_owner(const std::string& path);

// Throws the StoreError that belongs to this errno: "PATH: WHAT: reason; advice".
[[noreturn]] void fail_io(const std::string& path, const std::string& what, int error);

}  // namespace holdfast::store
