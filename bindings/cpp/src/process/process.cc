// This process, as the system tells about it.
#include "bindings/cpp/src/process/process.h"

#include <holdfast/holdfast.h>
#include <pwd.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <sstream>

#include "bindings/cpp/src/process/fork.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/validate.h"

namespace holdfast::client {

namespace {

int64_t clock_ms(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return time.tv_sec * 1000 + time.tv_nsec / 1'000'000;
}

std::string first_line(const char* path) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  return line;
}

std::string user_name() {
  std::array<char, 4096> buffer;
  passwd entry{};
  passwd* found = nullptr;
  if (getpwuid_r(geteuid(), &entry, buffer.data(), buffer.size(), &found) == 0 && found) {
    return found->pw_name;
  }
  return std::to_string(geteuid());
}

// Wall time of the process's start: proc(5), /proc/[pid]/stat, field 22, in ticks since boot.
uint64_t started_at_ms() {
  std::string stat = first_line("/proc/self/stat");
  std::istringstream fields(stat.substr(stat.rfind(')') + 1));  // field 2 may hold spaces
  std::string field;
  for (int i = 3; i <= 22; ++i) fields >> field;
  int64_t ticks = std::strtoll(field.c_str(), nullptr, 10);
  int64_t age_ms = clock_ms(CLOCK_BOOTTIME) - ticks * 1000 / sysconf(_SC_CLK_TCK);
  return static_cast<uint64_t>(clock_ms(CLOCK_REALTIME) - age_ms);
}

base::Owner read_process() {
  base::Owner owner;
  std::array<char, 256> host{};
  if (gethostname(host.data(), host.size() - 1) == 0) owner.host = owner_field(host.data());
  owner.pid = static_cast<uint64_t>(getpid());
  owner.boot_id = first_line("/proc/sys/kernel/random/boot_id");
  owner.program = owner_field(first_line("/proc/self/comm"));
  owner.user = owner_field(user_name());
  owner.version = version();
  owner.started_at_ms = started_at_ms();
  return owner;
}

}  // namespace

const base::Owner& this_process() {
  static PerProcess<base::Owner> owner;
  return owner.get(read_process);
}

std::string owner_field(std::string_view name) {
  constexpr size_t kLongestCharacter = 4;
  std::string field;
  while (!name.empty()) {
    size_t length = 1;
    while (length <= kLongestCharacter && !locks::is_utf8(name.substr(0, length))) ++length;
    const bool is_whole = length <= kLongestCharacter;
    const std::string_view character = name.substr(0, is_whole ? length : 1);
    name.remove_prefix(character.size());
    if (!is_whole) continue;
    if (field.size() + character.size() > base::kMaxOwnerFieldBytes) break;
    field += character;
  }
  return field;
}

// Another process may use the same lease, so two processes must not count from the same number.
uint64_t new_agent() {
  static PerProcess<std::atomic<uint64_t>> counter;
  auto& last = counter.get([] { return std::atomic<uint64_t>(seed_from_system()); });
  uint64_t agent = ++last;
  return agent != 0 ? agent : ++last;
}

uint64_t this_agent() {
  thread_local uint64_t agent = 0;
  thread_local uint64_t made_after_forks = 0;
  if (agent == 0 || made_after_forks != fork_count()) {
    agent = new_agent();
    made_after_forks = fork_count();
  }
  return agent;
}

uint64_t seed_from_system() {
  uint64_t seed = 0;
  if (getrandom(&seed, sizeof seed, 0) == static_cast<ssize_t>(sizeof seed)) return seed;
  return static_cast<uint64_t>(clock_ms(CLOCK_BOOTTIME)) ^ static_cast<uint64_t>(getpid()) << 32;
}

}  // namespace holdfast::client

namespace holdfast {

Agent Agent::this_thread() {
  return {client::this_agent()};
}
Agent Agent::script() {
  return {base::kScriptAgent.value};
}
Agent Agent::create() {
  return {client::new_agent()};
}

}  // namespace holdfast
