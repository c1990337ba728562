#include "lockcore/store/reader_thread.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

namespace holdfast::store {
namespace {

using Clock = std::chrono::steady_clock;

// A copy for an older client is dropped when it hasn't been read for so long.
constexpr auto kCopyIdle = std::chrono::seconds(30);

template <class To, class From>
To widened(From from) {
  return std::visit([](auto& value) -> To { return std::move(value); }, from);
}

}  // namespace

struct ReaderThread::Impl {
  Impl(std::string file, std::function<void()> on_answer, std::function<void()> before)
      : path(std::move(file)),
        wake(std::move(on_answer)),
        prepare(std::move(before)),
        thread([this] { serve(); }) {}

  ~Impl() {
    {
      const std::lock_guard lock(mutex);
      closed = true;
      forgotten = true;
    }
    arrived.notify_one();
    thread.join();
  }

  void serve() {
    for (;;) {
      drop_unread_copy();
      uint64_t id = 0;
      StateQuestion question;
      {
        std::unique_lock lock(mutex);
        arrived.wait(lock, [this] { return has_work(); });
        if (closed) return;
        id = begun = questions.front().first;
        forgotten = false;
        question = std::move(questions.front().second);
        questions.pop_front();
        if (std::exchange(is_new_path, false)) reader.emplace(record = path);
      }
      if (prepare) prepare();
      StateAnswer answer = std::visit([this](auto& asked) { return answer_to(asked); }, question);
      bool must_wake = false;
      {
        const std::lock_guard lock(mutex);
        must_wake = answers.empty();
        answers.push_back({id, std::move(answer)});
      }
      if (must_wake) wake();
    }
  }

  bool has_work() const { return closed || !questions.empty(); }
  // Waits for that moment, unless there is work before.
  void drop_unread_copy() {
    {
      std::unique_lock lock(mutex);
      arrived.wait_until(lock, copy_kept_until, [this] { return has_work(); });
    }
    if (Clock::now() >= copy_kept_until) older_backup.drop();
  }

  StateAnswer answer_to(const EventsQuery& query) {
    return widened<StateAnswer>(reader->events(query));
  }
  StateAnswer answer_to(const SqlQuery& query) {
    return widened<StateAnswer>(reader->sql(query, &forgotten));
  }
  StateAnswer answer_to(const OlderBackupQuery& query) {
    auto part = older_backup.read(record, query, forgotten);
    copy_kept_until = Clock::now() + kCopyIdle;
    return widened<StateAnswer>(std::move(part));
  }

  // The thread's own.
  std::string record;
  std::optional<StateReader> reader;
  OlderBackup older_backup;
  Clock::time_point copy_kept_until;

  std::mutex mutex;
  std::condition_variable arrived;
  // All under the mutex.
  std::deque<std::pair<uint64_t, StateQuestion>> questions;
  std::vector<Answered> answers;
  std::string path;
  bool is_new_path = true;
  bool closed = false;
  uint64_t begun = 0;  // the question under way
  std::atomic<bool> forgotten{false};

  const std::function<void()> wake, prepare;
  std::thread thread;
};

ReaderThread::ReaderThread(std::string path, std::function<void()> wake,
                           std::function<void()> prepare)
    : impl_(std::make_unique<Impl>(std::move(path), std::move(wake), std::move(prepare))) {}

ReaderThread::~ReaderThread() = default;

void ReaderThread::ask(uint64_t id, StateQuestion question) {
  {
    const std::lock_guard lock(impl_->mutex);
    impl_->questions.emplace_back(id, std::move(question));
  }
  impl_->arrived.notify_one();
}

void ReaderThread::forget(uint64_t id) {
  const std::lock_guard lock(impl_->mutex);
  if (id == impl_->begun) impl_->forgotten = true;
  std::erase_if(impl_->questions, [id](const auto& each) { return each.first == id; });
}

void ReaderThread::use(std::string path) {
  const std::lock_guard lock(impl_->mutex);
  impl_->path = std::move(path);
  impl_->is_new_path = true;
}

std::vector<ReaderThread::Answered> ReaderThread::drain() {
  const std::lock_guard lock(impl_->mutex);
  return std::exchange(impl_->answers, {});
}

}  // namespace holdfast::store
