#include "tests/sim/apart.h"

#include <sched.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <thread>

namespace holdfast::sim {
namespace {

struct Child {
  size_t task;
  int output;  // a file in memory: never full, and there when the process isn't any more
};

size_t count_cpus() {
  cpu_set_t cpus;
  if (sched_getaffinity(0, sizeof cpus, &cpus) == 0) return CPU_COUNT(&cpus);
  return std::max(1u, std::thread::hardware_concurrency());  // more than the set can hold
}

size_t jobs_at_once = count_cpus();

int checked(int result) {
  if (result >= 0) return result;
  std::perror("holdfast_sim");
  std::exit(1);
}

std::string read_all(int from) {
  std::string text(static_cast<size_t>(lseek(from, 0, SEEK_END)), '\0');
  if (pread(from, text.data(), text.size(), 0) != static_cast<ssize_t>(text.size())) text.clear();
  close(from);
  return text;
}

[[noreturn]] void be_child(const std::function<int(size_t)>& work, const Child& child) {
  dup2(child.output, STDOUT_FILENO);
  dup2(child.output, STDERR_FILENO);
  const int result = work(child.task);
  std::fflush(stdout);
  _exit(result);
}

}  // namespace

void set_jobs(size_t jobs) {
  jobs_at_once = jobs;
}

void run_apart(size_t tasks, const std::function<int(size_t task)>& work,
               const std::function<bool(const Ended&)>& ended) {
  std::map<pid_t, Child> running;
  for (size_t next = 0; next < tasks || !running.empty();) {
    if (next < tasks && running.size() < jobs_at_once) {
      const Child child{next++, checked(memfd_create("said", MFD_CLOEXEC))};
      std::fflush(stdout);
      const pid_t pid = checked(fork());
      if (pid == 0) be_child(work, child);
      running.emplace(pid, child);
      continue;
    }
    int status = 0;
    const auto child = running.find(checked(wait(&status)));
    if (child == running.end()) continue;
    const bool well = WIFEXITED(status) && WEXITSTATUS(status) == 0;
    if (!ended({child->second.task, well, read_all(child->second.output)})) tasks = next;
    running.erase(child);
  }
}

}  // namespace holdfast::sim
