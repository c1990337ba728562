// The calls that read what happened: `events`, from memory or from the record, at once or when
// there is something; `sql`, over the record; and `readSnapshot`, a backup of it.
#pragma once

#include <capnp/capability.h>
#include <kj/async.h>

#include <memory>

#include "daemon/services/caller.h"
#include "daemon/services/read_call.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

using EventsContext = capnp::CallContext<wire::Cell::EventsParams, wire::Cell::EventsResults>;
using SqlContext = capnp::CallContext<wire::Cell::SqlParams, wire::Cell::SqlResults>;
using BackupContext =
    capnp::CallContext<wire::Operator::ReadSnapshotParams, wire::Operator::ReadSnapshotResults>;

kj::Promise<void> answer_events(NodeAccess& access, std::shared_ptr<const Caller> caller,
                                const AnswerLane& lane, EventsContext context);
kj::Promise<void> answer_sql(NodeAccess& access, std::shared_ptr<const Caller> caller,
                             SqlContext context);
kj::Promise<void> answer_backup(NodeAccess& access, std::shared_ptr<const Caller> caller,
                                BackupContext context);

}  // namespace holdfast::daemon
