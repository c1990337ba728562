#include "tests/sim/command_text.h"

namespace holdfast::sim {
namespace {

template <class Tag>
std::string text(base::Id<Tag> id) {
  return std::to_string(id.value);
}

std::string ids(const std::vector<base::LeaseId>& leases) {
  std::string list;
  for (const base::LeaseId lease : leases) list += (list.empty() ? "" : ", ") + text(lease);
  return list;
}

std::string hold_text(const std::string& lock, base::Token token, base::LeaseId lease) {
  return lock + " with token " + text(token) + " of lease " + text(lease);
}

std::string ops_text(const std::vector<locks::TxnOp>& ops) {
  const char* const kVerbs[] = {"gets ", "puts ", "deletes "};
  std::string list;
  for (const locks::TxnOp& op : ops) {
    list += (list.empty() ? "" : ", ") + std::string(kVerbs[static_cast<size_t>(op.kind)]) + op.key;
  }
  return list.empty() ? "does nothing" : list;
}

struct Tell {
  std::string operator()(const locks::RegisterClient&) { return "registers"; }
  std::string operator()(const locks::ForgetClient&) { return "says goodbye"; }
  std::string operator()(const locks::OpenLease& c) {
    return "opens a lease of " + std::to_string(c.ttl_ms) + " ms, lock-delay " +
           std::to_string(c.lock_delay_ms) + " ms";
  }
  std::string operator()(const locks::AdoptLease& c) { return "adopts lease " + text(c.lease); }
  std::string operator()(const locks::CloseLease& c) { return "closes lease " + text(c.lease); }
  std::string operator()(const locks::ExpireLeases& c) { return "expires leases " + ids(c.leases); }
  std::string operator()(const locks::Acquire& c) {
    std::string locks;
    for (const locks::LockRequest& lock : c.locks) {
      locks += (locks.empty() ? "" : ", ") + lock.name + " as " + base::mode_name(lock.mode);
      if (lock.capacity != 0) {
        locks += " " + std::to_string(lock.permits) + "/" + std::to_string(lock.capacity);
      }
    }
    return (c.wait ? "acquires " : "tries ") + locks + " for " + text(c.lease) + "/" +
           text(c.holder);
  }
  std::string operator()(const locks::CancelWait& c) {
    return "cancels its number " + std::to_string(c.target);
  }
  std::string operator()(const locks::Release& c) {
    return "releases " + hold_text(c.lock, c.token, c.lease);
  }
  std::string operator()(const locks::NewLeader& c) {
    return "node " + text(c.ballot.node) + " leads in round " + std::to_string(c.ballot.round);
  }
  std::string operator()(const locks::Convert& c) {
    return "converts " + hold_text(c.lock, c.token, c.lease) + " to " + base::mode_name(c.mode);
  }
  std::string operator()(const locks::SetHoldValue& c) {
    return "says '" + c.value + "' of " + hold_text(c.lock, c.token, c.lease);
  }
  std::string operator()(const locks::ForceRelease& c) {
    return "forces " + c.lock + " with token " + text(c.token) + (c.now ? ", now" : "");
  }
  std::string operator()(const locks::AdvanceTime&) { return "time goes on"; }
  std::string operator()(const locks::Reconfigure& c) { return "the members change: " + c.note; }
  std::string operator()(const locks::Txn& c) {
    return std::to_string(c.compare.size()) + " guards, then " + ops_text(c.then) + ", or else " +
           ops_text(c.orelse);
  }
  std::string operator()(const locks::CheckpointLeases& c) {
    std::string text = "checkpoints leases";
    for (const auto& [lease, left_ms] : c.leases) {
      text += " " + std::to_string(lease.value) +
              (left_ms == 0 ? " (renewed)" : " (" + std::to_string(left_ms) + " ms left)");
    }
    return text;
  }
  std::string operator()(const locks::SetPolicy& c) {
    return (c.end ? "ends " : "sets ") + std::string(base::policy_name(c.key.kind)) + " " +
           c.key.name;
  }
  std::string operator()(const locks::SetLeaseTtl& c) {
    return "gives lease " + text(c.lease) + " a TTL of " + std::to_string(c.ttl_ms) + " ms";
  }
  std::string operator()(const locks::ClaimLease& c) { return "claims lease " + text(c.lease); }
  std::string operator()(const locks::SetCapacity& c) {
    return "gives " + c.lock + " the capacity " + std::to_string(c.capacity);
  }
  std::string operator()(const locks::SetRule& c) {
    return "gives " + c.key.who + " at '" + c.key.prefix + "' " +
           (c.remove ? "no rule" : base::right_name(c.right));
  }
  std::string operator()(const locks::EnableRules& c) {
    return c.enable ? "enables the rules" : "disables the rules";
  }
};

}  // namespace

std::string text_of(const locks::Command& command) {
  std::string what = std::visit(Tell(), command.body);
  if (command.by.is_named()) what += ", as " + command.by.name;
  if (!command.op.client) return what;
  return "client " + text(command.op.client) + ", number " + std::to_string(command.op.number) +
         ": " + what;
}

}  // namespace holdfast::sim
