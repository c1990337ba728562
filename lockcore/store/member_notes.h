// What log.db knows about the members beyond its first format. An older release leaves these tables
// alone. Each is made when it is first needed. All functions work in the caller's transaction.
#pragma once

#include <vector>

#include "lockcore/base/config.h"
#include "lockcore/base/log_row.h"
#include "lockcore/store/sqlite.h"

namespace holdfast::store {

// PeerMark::answered_at.
void put_answered_at(Connection& db, const base::PeerMark& peer);
void read_answered_at(Connection& db, std::vector<base::PeerMark>& peers);
void forget_answered_at(Connection& db);

// The first release prefers log.db's configuration to a recorded one of the same version. log.db
// has no removed ids, so that release would drop them with its next change. While the cell can go
// back to it, table `meta` therefore names the version before, and a note has the true one.
//
// Returns the version for table `meta`.
base::ConfigVersion put_config_version(Connection& db, const base::Config& config);
// The true version of a configuration as table `meta` has it.
base::ConfigVersion read_config_version(Connection& db, const base::Config& config);

// Into a new log.db. A damaged table is left behind.
void copy_member_notes(Connection& from, Connection& to);

}  // namespace holdfast::store
