// Conversions of results. Texts and lists were bounded by the connection's limit on messages.
#include "bindings/cpp/src/wire/infos.h"

#include "rpc/peer/peer_convert.h"
#include "rpc/results/from_wire.h"
#include "rpc/results/later_fields.h"
#include "rpc/wire/convert.h"
#include "rpc/wire/wire_text.h"

namespace holdfast::client {

using rpc::detail::text;

Response key_found(wire::Cell::GetResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  KeyFound to;
  if (from.getFound()) to.pair = rpc::key_info(rpc::read_key(from.getPair()));
  to.as_of = {from.getRevision(), from.getAgeMs()};
  return to;
}

Response keys_page(wire::Cell::KeysResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  KeysPage page;
  page.more = from.getMore();
  page.as_of = {from.getRevision(), from.getAgeMs()};
  page.rules_version = from.getRulesVersion();
  for (auto key : from.getKeys()) page.keys.push_back(rpc::key_info(rpc::read_key(key)));
  return page;
}

Response policy_list(wire::Cell::PoliciesResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  PolicyList to;
  for (auto policy : from.getPolicies()) {
    if (policy.getKind() == wire::PolicyKind::DRAIN) {
      to.drains.push_back(rpc::drain_info(policy));
    } else {
      to.quotas.push_back(rpc::quota_info(policy));
    }
  }
  for (auto capacity : from.getCapacities()) to.capacities.push_back(rpc::capacity_info(capacity));
  return to;
}

Response rules_page(wire::Cell::RulesResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  RulesPage page{from.getEnabled()};
  for (auto reader : from.getRules()) {
    const base::RuleRow row = rpc::read_rule(reader);
    page.rules.push_back({row.key.who, row.key.prefix, static_cast<Right>(row.right), row.by,
                          static_cast<int64_t>(row.since_wall_ms)});
  }
  if (from.getMore() && page.rules.size() > 1) {
    page.next = {page.rules.back().prefix, page.rules.back().who};
    page.rules.pop_back();
  }
  return page;
}

Response renewed(wire::Cell::RenewResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  RenewResponse to;
  to.alive.reserve(from.getAlive().size());
  for (bool alive : from.getAlive()) to.alive.push_back(alive);
  to.config_version = from.getConfigVersion();
  to.holds.reserve(from.getHolds().size());
  for (const uint32_t holds : from.getHolds()) to.holds.push_back(holds);
  for (const uint32_t losses : from.getLosses()) to.losses.push_back(losses);
  for (const bool unnamed : from.getUnnamed()) to.unnamed.push_back(unnamed);
  if (from.hasRefusal()) to.refusal = rpc::read_error(from.getRefusal());
  return to;
}

Response described(wire::Cell::DescribeResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  LockInfo lock = rpc::lock_info(from.getLock());
  lock.as_of = from.getRevision();
  return lock;
}

Response verified(wire::Cell::VerifyResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  return Verified{from.getValid()};
}

template <class Results>
static Response page_of_locks(Results from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  LocksPage page;
  page.more = from.getMore();
  for (auto lock : from.getLocks()) page.locks.push_back(rpc::lock_info(lock));
  return page;
}

Response locks_page(wire::Cell::LocksResults::Reader from) {
  return page_of_locks(from);
}

Response locks_page(wire::Cell::WaitsResults::Reader from) {
  return page_of_locks(from);
}

Response snapshot_part(wire::Operator::ReadSnapshotResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  base::SnapshotPart part = rpc::read_snapshot_part(from.getPart());
  if (part.id == 0 || part.bytes->empty() || base::checksum_of(part) != part.checksum) {
    return CallFailed{Code::internal, "part of the snapshot was corrupted in transit"};
  }
  return part;
}

Response backup_confirmed(wire::Operator::ConfirmBackupResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  return BackupConfirmed{};
}

Response barrier_of(wire::Operator::BarrierResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  return Barrier{{from.getSlot()}};
}

Response lease_described(wire::Cell::LeaseResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  LeaseInfo lease = rpc::lease_info(from.getLease());
  if (!from.hasKeys()) return lease;
  rpc::LeaseKeys keys{.names = {}, .count = from.getKeyCount()};
  for (const auto name : from.getKeys()) keys.names.push_back(rpc::detail::text(name));
  lease.spare.more = std::make_shared<rpc::LeaseKeys>(std::move(keys));
  return lease;
}

Response leases_page(wire::Cell::LeasesResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  LeasesPage page;
  page.more = from.getMore();
  for (auto lease : from.getLeases()) page.leases.push_back(rpc::lease_info(lease));
  return page;
}

Response status_of(wire::Cell::StatusResults::Reader from) {
  StatusResponse status = rpc::node_report(from.getStatus());
  status.ticket = from.getTicket().getClient();
  status.ticket_kept_until_ms = from.getTicket().getKeptUntilMs();
  return status;
}

Response transferred(wire::Cell::TransferLeaderResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  return Transferred{from.getLeader()};
}

Response member_changed(wire::Cell::ChangeMemberResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  Membership to;
  to.version = from.getConfig().getVersion();
  to.level = from.getConfig().getLevel();
  for (auto member : from.getConfig().getMembers()) {
    to.members.push_back({member.getId(), text(member.getAddress()), member.getVoter()});
  }
  return to;
}

}  // namespace holdfast::client
