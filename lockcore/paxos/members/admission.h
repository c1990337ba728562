// Admission: checks the hello on every new link, and decides whether to accept the peer's messages.
//
// A voter that has forgotten its promises must never vote again (P10). A wiped data directory has a
// new incarnation (its random id). An old or cloned copy has the same incarnation, but reports a
// lower start count, promise or last slot than its peers remember. Both are called "disk lost".
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/members/founding.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class Admission {
 public:
  Admission(const Options& options, const base::RecoveredLog& recovered, const Founding& founding,
            Membership& members, WriteGate& gate)
      : options_(options),
        founding_(founding),
        members_(members),
        gate_(gate),
        incarnation_(recovered.incarnation),
        start_count_(recovered.start_count) {}

  // Checks this node's own data directory at startup. Returns a reason if the process must exit.
  std::optional<std::string> check_self(Effects& fx) const;
  Hello hello() const;

  struct Verdict {
    std::optional<Refusal> refusal;  // nullopt: the peer is admitted, and Membership has its Peer
    bool is_fatal = false;           // the hello shows that this node lost its own disk
  };
  // `recorded` and `leads` describe this node.
  Verdict on_hello(const Hello& peer, base::Slot recorded, bool leads, Effects& fx);
  // A peer refused this node. Returns a reason if the process must exit.
  std::optional<std::string> on_refused(base::NodeId by, const Refusal& refusal, base::Instant now,
                                        Effects& fx);
  // Notes in log.db that this directory must never vote again, whichever process opens it.
  void ban_directory(const std::string& reason, base::Instant now, Effects& fx);

 private:
  Verdict check(const Hello& peer, base::Slot recorded, bool leads) const;
  Verdict check_founder(const Hello& peer) const;
  std::optional<Refusal> check_member(const Hello& peer) const;
  std::optional<Refusal> check_for_copy(const Peer& known, const Hello& peer) const;
  Refusal refuse_as_lost(base::NodeId node, const std::string& how) const;
  uint32_t removal_votes(base::Slot recorded, bool leads) const;
  void admit(const Hello& peer);
  bool is_removal_confirmed(base::NodeId by, const Refusal& refusal);

  const Options& options_;
  const Founding& founding_;
  Membership& members_;
  WriteGate& gate_;
  base::Incarnation incarnation_;
  uint64_t start_count_;
  std::set<base::NodeId> refused_unknown_;  // nodes without a Peer; each is logged once
  // The nodes that say this one was removed, and the configuration that each one reports.
  std::map<base::NodeId, base::ConfigVersion> removal_reports_;
};

}  // namespace holdfast::paxos
