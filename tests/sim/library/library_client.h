// A program that uses the library, through its lives: opens sessions, has threads that lock, does
// its chores, stands still, dies and comes back as somebody else.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/connections.h"
#include "tests/sim/errand.h"
#include "tests/sim/lease_pool.h"
#include "tests/sim/library/library_locks.h"
#include "tests/sim/survivor.h"

namespace holdfast::sim {

class LibraryClient {
 public:
  LibraryClient(World& world, Connections& connections, LeasePool& leases, BeliefChecker& beliefs,
                HoldChecker& holds, ReadChecker& reads, FenceChecker& fence, const Options& options,
                uint32_t host);
  ~LibraryClient();
  LibraryClient(const LibraryClient&) = delete;
  LibraryClient& operator=(const LibraryClient&) = delete;

  void start();
  // Before start(): its first process has known another cell.
  void begin_with(Survivor survivor);
  // After the end of its cell: the process, if it can go on.
  std::optional<Survivor> survivor();
  // No new work; what is under way is finished, sessions stay open.
  void drain();
  // After a drain: every thread has finished, the library has nothing under way any more, and could
  // still go on.
  bool idle() const;
  std::string describe() const;
  bool wants(base::LeaseId lease) const;
  // Behind tunnels, a program may reach the cell through the leader alone.
  void keep_sessions() { keeps_sessions_ = user_ == nullptr || !user_->process->has_lookalike(); }
  // If it has a session: renewals tell of changes.
  bool knows_members(base::ConfigVersion version) const;
  bool is_left_behind(const base::Config& config) const {
    return user_ != nullptr && user_->process->is_left_behind(config);
  }

  // -- what befalls it ----------------------------------------------------------------------------
  bool stands_still() const { return still_ > 0; }
  void stand_still();
  void go_on();  // one reason less
  void set_clock_factor(double factor);
  // Its machine may be gone as well, without a word. It comes back as somebody else.
  void kill(bool vanish);
  void revive();

  uint64_t operations() const { return operations_ + (user_ ? user_->operations : 0); }
  uint64_t grants() const { return grants_ + (user_ ? user_->grants : 0); }

 private:
  void become_somebody();
  void maybe_end_soon();
  void end_life(bool vanish);
  void look_for_chores();
  client::OpenCall plain_session() const;
  base::Duration draw_ride_out();
  void open_session();
  void adopt_session(LeasePool::Known known);
  std::string user_name() const;
  void on_opened(client::Outcome&& outcome, bool adopted, bool by_hand, base::Duration ride_out);
  void on_not_opened(const client::Failure& failure, bool adopted);
  void on_session(const std::shared_ptr<UserSession>& session, const client::SessionEvent& event);
  void check_resumed(const UserSession& session) const;
  void check_warned(const UserSession& session) const;
  void end_session(const std::shared_ptr<UserSession>& session);
  std::shared_ptr<UserSession> some_session();

  void chore();
  void run_errand();
  void renew();
  void set_ttl();
  void close_session(const std::shared_ptr<UserSession>& session);
  void detach_session();
  void ask_status();
  void shut_down();
  void wait_for_end(base::Instant since);
  void settle();
  void prove_able();
  void end_adopted_sessions();
  // An outcome that nobody looks at, within the request timeout.
  client::Ref expect_any();

  World& world_;
  Connections& connections_;
  LeasePool& leases_;
  BeliefChecker& beliefs_;
  HoldChecker& holds_;
  ReadChecker& reads_;
  FenceChecker& fence_;
  const Options& options_;
  const uint32_t host_;
  base::Random random_;
  SkewedClock clock_;
  int still_ = 0;              // for so many reasons
  bool starts_later_ = false;  // when it no longer stands still

  std::shared_ptr<LibraryProcess> survivor_;  // null: the first life begins as any other
  std::shared_ptr<LibraryUser> user_;         // of this life; null: between two
  std::vector<std::shared_ptr<LibraryThread>> threads_;
  std::vector<std::unique_ptr<Errand>> errands_;  // other programs of this machine
  uint32_t opening_ = 0;
  bool draining_ = false;
  bool settled_ = false;
  bool keeps_sessions_ = false;
  bool able_ = false;        // it opened a session after faults had ended
  uint64_t operations_ = 0;  // of earlier lives
  uint64_t grants_ = 0;
};

}  // namespace holdfast::sim
