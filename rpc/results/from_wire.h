// What nodes tell about locks, leases, keys and themselves, from the wire into the plain structs of
// results.h. The library hands them to programs, and the HTTP API writes them as JSON.
#pragma once

#include <string>

#include "lockcore/base/state_rows.h"
#include "rpc/holdfast.capnp.h"
#include "rpc/results/cell_status.h"
#include "rpc/results/results.h"

namespace holdfast::rpc {

Owner public_owner(const base::Owner& from);
KeyValue key_info(base::KeyRow row);
LockInfo lock_info(wire::LockInfo::Reader from);
LeaseInfo lease_info(wire::LeaseInfo::Reader from);
Event event_info(wire::Event::Reader from);
Why why_info(wire::Cell::WhyResults::Reader from, std::string name);
// PolicyInfo::kind says which of the first two a policy is.
Drain drain_info(wire::PolicyInfo::Reader reader);
Quota quota_info(wire::PolicyInfo::Reader reader);
Capacity capacity_info(wire::PolicyInfo::Reader reader);
// Its node lacks `voter`, `lag` and `away`, which follow from what all nodes tell.
NodeReport node_report(wire::NodeStatus::Reader from);
Identity identity_info(wire::Cell::WhoamiResults::Reader from);

}  // namespace holdfast::rpc
