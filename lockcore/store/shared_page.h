// A shared memory mapping of a file's first page, which survives write faults.
//
// The first store to a page after writeback may need disk space or disk access: always on btrfs,
// and on other file systems after an error. If that fails, the process gets SIGBUS in the middle of
// its memcpy. A signal handler then maps anonymous memory over the page, and write() returns false.
// The caller falls back to a system call, which reports the error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

namespace holdfast::store {

class SharedPage {
 public:
  // Returns null if the file can't be mapped, or too many are. The caller then uses system calls.
  static std::unique_ptr<SharedPage> of(int fd);
  ~SharedPage();
  SharedPage(const SharedPage&) = delete;
  SharedPage& operator=(const SharedPage&) = delete;

  // Returns false if the bytes didn't reach the file. All later writes then fail too.
  bool write(size_t offset, std::string_view bytes);

 private:
  explicit SharedPage(size_t place) : place_(place) {}
  const size_t place_;  // the index in the signal handler's table
};

}  // namespace holdfast::store
