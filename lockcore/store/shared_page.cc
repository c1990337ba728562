#include "lockcore/store/shared_page.h"

#include <sys/mman.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <mutex>

#include "lockcore/base/assert.h"

namespace holdfast::store {
namespace {

struct SharedPlace {
  std::atomic<char*> page{nullptr};
  std::atomic<bool> is_lost{false};
};
// The mapped pages that the SIGBUS handler checks. A process normally has one or two.
std::array<SharedPlace, 64> shared_places;
std::mutex taking_places;
struct sigaction handler_before;

size_t page_bytes() {
  static const auto kBytes = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  return kBytes;
}

// Runs in the thread whose store faulted. mmap() is safe here because it is a plain system call.
void on_bus_error(int, siginfo_t* info, void*) {
  const int error = errno;
  const auto* const at = static_cast<char*>(info->si_addr);
  for (SharedPlace& place : shared_places) {
    char* const page = place.page.load();
    if (page == nullptr || at < page || at >= page + page_bytes()) continue;
    constexpr int kHow = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
    if (::mmap(page, page_bytes(), PROT_READ | PROT_WRITE, kHow, -1, 0) == MAP_FAILED) break;
    place.is_lost = true;
    errno = error;
    return;
  }
  ::sigaction(SIGBUS, &handler_before, nullptr);  // not our page: fault again in the old handler
}

void handle_bus_errors() {
  page_bytes();
  struct sigaction action {};
  action.sa_sigaction = &on_bus_error;
  action.sa_flags = SA_SIGINFO;
  HF_ASSERT(::sigaction(SIGBUS, &action, &handler_before) == 0);
}

}  // namespace

std::unique_ptr<SharedPage> SharedPage::of(int fd) {
  static std::once_flag handled;
  std::call_once(handled, handle_bus_errors);
  const std::lock_guard lock(taking_places);
  for (size_t i = 0; i < shared_places.size(); ++i) {
    if (shared_places[i].page != nullptr) continue;
    void* page = ::mmap(nullptr, page_bytes(), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (page == MAP_FAILED) return nullptr;
    shared_places[i].is_lost = false;
    shared_places[i].page = static_cast<char*>(page);
    return std::unique_ptr<SharedPage>(new SharedPage(i));
  }
  return nullptr;
}

SharedPage::~SharedPage() {
  const std::lock_guard lock(taking_places);
  ::munmap(shared_places[place_].page, page_bytes());
  shared_places[place_].page = nullptr;
}

bool SharedPage::write(size_t offset, std::string_view bytes) {
  HF_ASSERT(offset + bytes.size() <= page_bytes());
  SharedPlace& place = shared_places[place_];
  if (place.is_lost) return false;
  std::memcpy(place.page + offset, bytes.data(), bytes.size());
  return !place.is_lost;
}

}  // namespace holdfast::store
