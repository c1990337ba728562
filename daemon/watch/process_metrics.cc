#include "daemon/watch/process_metrics.h"

#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <limits>
#include <sstream>
#include <string>

namespace holdfast::daemon {
namespace {

double seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

// When the process started, in ticks since the machine did: field 22 of proc(5)'s stat. The second
// one is a name in parentheses, which may have anything in it.
uint64_t start_ticks() {
  std::string line;
  std::getline(std::ifstream("/proc/self/stat"), line, '\0');
  std::istringstream file(line.substr(line.rfind(')') + 1));
  std::string skipped;
  for (int field = 3; field < 22; ++field) file >> skipped;
  uint64_t ticks = 0;
  file >> ticks;
  return ticks;
}

// The machine's start, as the kernel tells it: by a clock of our own it would move a little with
// every adjustment of the time, and each scrape would find a process that had just started.
uint64_t boot_time_s() {
  std::ifstream file("/proc/stat");
  for (std::string word; file >> word;) {
    uint64_t seconds_since_1970 = 0;
    if (word == "btime" && file >> seconds_since_1970) return seconds_since_1970;
    file.ignore(std::numeric_limits<std::streamsize>::max(), '\n');
  }
  return 0;
}

double start_time_s() {
  static const double start =
      static_cast<double>(boot_time_s()) +
      static_cast<double>(start_ticks()) / static_cast<double>(sysconf(_SC_CLK_TCK));
  return start;
}

double open_descriptors() {
  struct stat all_of_them {};
  // Since Linux 6.2 their number: to list tens of thousands would take the loop's time.
  if (stat("/proc/self/fd", &all_of_them) == 0 && all_of_them.st_size > 0) {
    return static_cast<double>(all_of_them.st_size);
  }
  std::error_code error;
  const std::filesystem::directory_iterator all("/proc/self/fd", error);
  return static_cast<double>(std::distance(begin(all), end(all)) - 1);  // without the one for this
}

}  // namespace

void add_process(MetricPage& page) {
  rusage used{};
  getrusage(RUSAGE_SELF, &used);
  rlimit descriptors{};
  getrlimit(RLIMIT_NOFILE, &descriptors);
  uint64_t virtual_pages = 0;
  uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> virtual_pages >> resident_pages;
  const auto page_bytes = static_cast<double>(sysconf(_SC_PAGESIZE));

  page.counter("process_cpu_seconds_total", "Processor time used, the kernel's for it included.",
               seconds(used.ru_utime) + seconds(used.ru_stime));
  page.gauge("process_open_fds", "Open file descriptors.", open_descriptors());
  page.gauge("process_max_fds", "The limit of open file descriptors.",
             static_cast<double>(descriptors.rlim_cur));
  page.gauge("process_virtual_memory_bytes", "Virtual memory.",
             static_cast<double>(virtual_pages) * page_bytes);
  page.gauge("process_resident_memory_bytes", "Resident memory.",
             static_cast<double>(resident_pages) * page_bytes);
  page.gauge("process_start_time_seconds", "When the process started, since 1970.", start_time_s());
}

}  // namespace holdfast::daemon
