// Holders: healthy programs, and the oracle that watches them while faults last (G11).
//
// Each holder takes one lock, and must not lose its lease. One more program acquires and releases
// all the time, and must get an answer within `most_gap_ms`. Another one writes large values.
// A remote one moves bulk over a thin link, and some of that must arrive.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/connections.h"
#include "tests/sim/library/library_process.h"

namespace holdfast::sim {

class Holders {
 public:
  Holders(World& world, Connections& connections, const Options& options);
  Holders(const Holders&) = delete;
  Holders& operator=(const Holders&) = delete;
  ~Holders();

  void start();
  // The faults are over. The programs close their sessions.
  void stop();

 private:
  LibraryProcess& begin_program();
  // Calls `then` with the outcome, which must be of this type.
  template <class Outcome, class Then>
  client::Ref expect(LibraryProcess& program, Then then);
  void open(LibraryProcess& program, int64_t ttl_ms, std::function<void(client::SessionId)> then);
  void acquire(LibraryProcess& program, client::SessionId session,
               std::function<void(client::Hold&)> then);
  void keep_busy(LibraryProcess& program, client::SessionId session);
  void hold(LibraryProcess& program, int64_t ttl_ms, int64_t after_ms);
  void keep_writing(LibraryProcess& program, size_t values = 1);
  void keep_reading(LibraryProcess& program);
  void start_remote();
  void start_newcomers();
  void watch_progress();

  World& world_;
  Connections& connections_;
  Options options_;
  base::Random random_;
  SkewedClock clock_;
  std::vector<std::shared_ptr<LibraryProcess>> programs_;
  int64_t without_lock_ = 0;  // holders that still wait for it
  int64_t transfers_ = 0;     // large writes and reads that were answered
  int64_t answered_at_ = 0;   // the busy program's last answer, in true time
  bool stopped_ = false;
};

}  // namespace holdfast::sim
