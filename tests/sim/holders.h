// Holders: the programs of a bad day. Promises (promises.h) judges what happens to them.
//
// Each holder takes one lock, and keeps it. One more holder dies, and a program waits for its lock.
// A busy program acquires and releases all the time. Another one writes large values. A remote one
// moves bulk over a thin link, and some of that must arrive.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/connections.h"
#include "tests/sim/library/library_process.h"
#include "tests/sim/promises.h"

namespace holdfast::sim {

class Holders {
 public:
  Holders(World& world, Cluster& cluster, Connections& connections, const Options& options,
          const Faults& faults);
  Holders(const Holders&) = delete;
  Holders& operator=(const Holders&) = delete;
  ~Holders();

  void start();
  // The faults are over. The programs close their sessions.
  void stop();

 private:
  LibraryProcess& begin_program(const Options& options, uint64_t named_cell = 0);
  // Calls `then` with the outcome, which must be of this type.
  template <class Outcome, class Then>
  client::Ref expect(LibraryProcess& program, Then then);
  void open(LibraryProcess& program, int64_t ttl_ms, std::function<void(client::SessionId)> then);
  void acquire(LibraryProcess& program, client::SessionId session, const std::string& lock,
               std::function<void(client::Hold&)> then);
  void keep_busy(LibraryProcess& program, client::SessionId session);
  void hold(LibraryProcess& program, int64_t ttl_ms, int64_t after_ms);
  void keep_writing(LibraryProcess& program, size_t values = 1);
  void keep_reading(LibraryProcess& program);
  void start_remote();
  void start_newcomers();
  void start_quitter(const std::string& lock);
  void start_dead_holder();

  World& world_;
  Connections& connections_;
  const Options& options_;
  Options patient_;  // for bulk, which needs more than the default timeout
  Promises promises_;
  base::Random random_;
  SkewedClock clock_;
  std::vector<std::shared_ptr<LibraryProcess>> programs_;
  const LibraryProcess* dead_holder_ = nullptr;
  int64_t without_lock_ = 0;  // holders that still wait for it
  int64_t transfers_ = 0;     // large writes and reads that were answered
  int64_t busy_locks_ = 0;
  bool stopped_ = false;
};

}  // namespace holdfast::sim
