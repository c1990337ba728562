// Converts the nodes' responses about locks, leases, keys and status from the wire format into the
// plain structs of results.h. The library returns these, and the HTTP API writes them as JSON.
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
// PolicyInfo::kind tells whether to use drain_info() or quota_info().
Drain drain_info(wire::PolicyInfo::Reader reader);
Quota quota_info(wire::PolicyInfo::Reader reader);
Capacity capacity_info(wire::PolicyInfo::Reader reader);
// Leaves the node's `voter`, `lag` and `away` unset. cell_status() derives them from all reports.
NodeReport node_report(wire::NodeStatus::Reader from);
Identity identity_info(wire::Cell::WhoamiResults::Reader from);

}  // namespace holdfast::rpc
