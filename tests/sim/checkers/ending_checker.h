// Oracle: a lease that isn't renewed ends in time (G5): within its TTL, or its grace after
// the connection that it ends with, by the clock of the node that leads. And no lease ends before,
// whose renewal had come, be it into the socket of a process that stood still; and what is left of
// those that go unrenewed is kept for the next leader (L5). A long standstill of the leader counts
// against no lease (L4).
//
// A batch says when its leader sealed it. What had to be over long before is over once that batch
// is applied, however slow disks and networks are.
//
// Refused commands change nothing of this, and hold back no renewal (A6).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <tuple>
#include <vector>

#include "lockcore/node/node.h"
#include "tests/sim/options.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

// The user of a lease that only refused commands name (tenant.h).
inline constexpr std::string_view kBystander = "bystander";

// Of one node.
class EndingChecker {
 public:
  EndingChecker(World& world, const Options& options, const std::set<base::LeaseId>& cancelled,
                base::NodeId node)
      : world_(world),
        options_(options),
        cancelled_(cancelled),
        election_ms_(options.election_ms_of(node)) {}
  // A renewal has come to it; a connection on which some came has ended.
  void on_renewal(const node::Node& node, const node::RenewRequest& request, base::Instant arrived,
                  base::Instant now);
  // The node has taken it: its leases have all their time again, each by itself.
  void on_renewed(const node::Node& node, const node::RenewRequest& request, base::Instant now);
  void on_disconnected(const node::Node& node, uint64_t via, base::Instant now);
  // The node has received the command, and hasn't rejected it at once.
  void on_command(const node::Node& node, const locks::Command& command, base::Instant now);
  // It goes on after a standstill: it first reads what came meanwhile.
  void on_resumed() { resumes_ = true; }
  void on_turn(const node::Node& node, base::Instant now);

 private:
  struct Lease {
    // By cell time: it ends at `due_ms` at the latest, and not before `until_ms`.
    uint64_t due_ms = 0;
    uint64_t until_ms = 0;
    uint64_t renewed_ms = 0;
    uint64_t via = 0;  // the connection of its last renewal
    // The operations that last set its TTL and adopted it, and the adopter.
    std::tuple<uint64_t, uint64_t, base::ClientId> changed_by = {};
    bool was_retimed = false;
    std::optional<uint64_t> closing_ms = {};  // when a close was last seen pending
  };
  struct PendingClose {
    base::LeaseId lease;
    base::AnswerKey operation;
    locks::OpState state;  // of the operation, until it is applied
  };
  void begin_reign(const node::Node& node, base::Instant now);
  void note_dormancy();
  void note_pending_closes(const locks::LockTable& table, uint64_t now_ms);
  void follow_cell_time(const node::Node& node, base::Instant now);
  void note_pause(const locks::LockTable& table, uint64_t now_ms);
  void check_not_early(const locks::LockTable& table);
  void check_renewals_go_on(const node::Node& node);
  void check_time_is_logged(const node::Node& node, uint64_t now_ms);
  void fail(base::LeaseId id, uint64_t due_ms, uint64_t applied_ms);

  World& world_;
  const Options& options_;
  const std::set<base::LeaseId>& cancelled_;  // these may end early
  const uint64_t election_ms_;
  // As long as it leads in one ballot.
  base::Ballot ballot_;
  std::map<base::LeaseId, Lease> leases_;
  std::vector<PendingClose> closes_;
  // Renewed before it was active: it may have kept that, or sent it away.
  std::set<base::LeaseId> held_;
  // The last renewal of each lease, while one is unanswered, by the order of their arrivals.
  std::map<base::LeaseId, uint64_t> unanswered_;
  uint64_t arrivals_ = 0;
  std::set<base::LeaseId> overtaken_;  // bystanders' leases whose renewal waited for the log
  base::Revision looked_at_;           // events through here
  base::Instant turn_at_;
  uint64_t turn_ms_ = 0;
  uint64_t looked_ms_ = 0;
  uint64_t look_at_ms_ = 0;
  uint64_t resumed_ms_ = 0;
  bool resumes_ = false;
  bool was_active_ = false;
};

}  // namespace holdfast::sim
