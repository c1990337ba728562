#include "bindings/cli/backup/scratch.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <vector>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {

void fail_on_file(const std::string& path, const char* what) {
  throw Failure(kExitIo, "internal", path + ": " + what + ": " + strerror(errno));
}

void copy_stream(int from, const std::string& from_name, int to, const std::string& to_name) {
  std::vector<char> buffer(1 << 20);
  for (;;) {
    const ssize_t size = read(from, buffer.data(), buffer.size());
    if (size == 0) return;
    if (size < 0 && errno != EINTR) fail_on_file(from_name, "can't read it");
    for (ssize_t done = 0; done < size;) {
      const ssize_t n = write(to, buffer.data() + done, static_cast<size_t>(size - done));
      if (n < 0 && errno != EINTR) fail_on_file(to_name, "can't write it");
      if (n > 0) done += n;
    }
  }
}

Scratch::~Scratch() {
  std::error_code ignored;
  if (!dir_.empty()) std::filesystem::remove_all(dir_, ignored);
}

const std::string& Scratch::dir() {
  if (!dir_.empty()) return dir_;
  // A container whose root is read-only still has /dev/shm.
  std::vector<std::string> parents{"/tmp", "/dev/shm"};
  if (const char* set = std::getenv("TMPDIR"); set != nullptr && set[0] != '\0') parents = {set};
  if (!parent_.empty()) parents = {parent_};
  for (const std::string& parent : parents) {
    std::string name = parent + "/.lockctl-XXXXXX";
    if (mkdtemp(name.data()) != nullptr) return dir_ = name;
  }
  fail_on_file(parents.front(), parent_.empty() ? "can't keep a temporary copy there (set TMPDIR)"
                                                : "can't write in the directory");
}

std::string Scratch::add(const std::string& name, int from, const std::string& from_name) {
  std::string path = dir() + "/" + name;
  const UniqueFd to(open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
  if (to.get() < 0) fail_on_file(path, "can't create it");
  copy_stream(from, from_name, to.get(), path);
  return path;
}

}  // namespace holdfast::cli
