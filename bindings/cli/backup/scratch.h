// A private directory for the copies that saving and restoring need, and plain work with files.
#pragma once

#include <string>
#include <string_view>

namespace holdfast::cli {

// Throws the Failure for errno: "PATH: WHAT: reason".
[[noreturn]] void fail_on_file(const std::string& path, const char* what);

// Copies all that `from` gives into `to`. The names are for errors.
void copy_stream(int from, const std::string& from_name, int to, const std::string& to_name);

// It is made when it is first used, and removed with all that is in it.
class Scratch {
 public:
  // Within `parent`; if that is empty, where temporary files go.
  explicit Scratch(std::string parent = "") : parent_(std::move(parent)) {}
  ~Scratch();
  Scratch(const Scratch&) = delete;
  Scratch& operator=(const Scratch&) = delete;

  const std::string& dir();
  // Makes the file `name` in it of what `from` gives, and returns its path.
  std::string add(const std::string& name, int from, const std::string& from_name);

 private:
  const std::string parent_;
  std::string dir_;
};

}  // namespace holdfast::cli
