// Tables about the members that were added to log.db after its first format. Older releases ignore
// them. Each is created when first needed. All functions run in the caller's transaction.
#pragma once

#include <vector>

#include "lockcore/base/config.h"
#include "lockcore/base/log_row.h"
#include "lockcore/store/sqlite.h"

namespace holdfast::store {

// These three functions store, load and delete PeerMark::answered_at.
void put_answered_at(Connection& db, const base::PeerMark& peer);
void read_answered_at(Connection& db, std::vector<base::PeerMark>& peers);
void forget_answered_at(Connection& db);

// The first release prefers log.db's configuration to a recorded one of the same version. log.db's
// copy has no removed ids, so that release would lose them at its next change. While a rollback to
// it is possible, table `meta` therefore holds the previous version, and `config` the real one.
//
// Returns the version for table `meta`.
base::ConfigVersion put_config_version(Connection& db, const base::Config& config);
// Returns the real version of a configuration that was read from table `meta`.
base::ConfigVersion read_config_version(Connection& db, const base::Config& config);

// Copies these tables into a new log.db. A corrupt table is skipped.
void copy_member_notes(Connection& from, Connection& to);

}  // namespace holdfast::store
