// Questions to state.db, answered on threads of their own: old events, SQL, older backups.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <unordered_map>
#include <vector>

#include "lockcore/store/reader_thread.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

class RecordQuestions {
 public:
  using Answered = std::function<void(store::StateAnswer&&)>;

  // The SQL thread calls `await_checkpoint` before a question, so that the WAL stays bounded.
  RecordQuestions(rpc::EventLoop& loop, const std::string& path,
                  std::function<void()> await_checkpoint, std::function<void()> on_backup);

  // Both return the question's name, or 0 if too many are under way. `answered` is called once, on
  // the loop, unless the question is forgotten before.
  uint64_t ask_events(store::StateQuestion question, Answered answered);
  // It waits for an on_recorded() that reaches `at_least`.
  uint64_t ask_current(store::StateQuestion question, base::Slot at_least, Answered answered);
  void forget(uint64_t name);

  void on_recorded(base::Slot recorded);
  void use(const std::string& path);  // a snapshot has replaced the file

 private:
  struct Waiting {
    uint64_t name = 0;
    base::Slot at_least;
    store::StateQuestion question;
  };
  uint64_t add(Answered answered);
  void drain(store::ReaderThread& reader);

  std::unordered_map<uint64_t, Answered> asked_;
  uint64_t last_name_ = 0;
  std::vector<Waiting> waiting_;
  const std::function<void()> on_backup_;  // one was read to its end
  store::ReaderThread events_, sql_;       // two, so that watchers don't wait for SQL
};

}  // namespace holdfast::daemon
