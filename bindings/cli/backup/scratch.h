// A private temporary directory for saving and restoring backups, and helpers for file I/O.
#pragma once

#include <string>
#include <string_view>

namespace holdfast::cli {

// Throws a Failure for errno, with the message "PATH: WHAT: reason".
[[noreturn]] void fail_on_file(const std::string& path, const char* what);

// Copies `from` to `to` until end of file. The names are used in error messages.
void copy_stream(int from, const std::string& from_name, int to, const std::string& to_name);

// A temporary directory that is created on first use, and removed with its contents on destruction.
class Scratch {
 public:
  // If `parent` is empty, the system's temporary directory is used.
  explicit Scratch(std::string parent = "") : parent_(std::move(parent)) {}
  ~Scratch();
  Scratch(const Scratch&) = delete;
  Scratch& operator=(const Scratch&) = delete;

  const std::string& dir();
  // Copies `from` into the file `name` in this directory, and returns the file's path.
  std::string add(const std::string& name, int from, const std::string& from_name);

 private:
  const std::string parent_;
  std::string dir_;
};

}  // namespace holdfast::cli
