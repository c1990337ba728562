// Effects: the work that a Replica asks its driver to do (N1). The replica does no I/O itself.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/base/log_row.h"
#include "lockcore/base/snapshot.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos {

// Reads rows of log.db that are no longer in memory. The driver then calls Replica::on_log_read().
struct LogRead {
  uint64_t id = 0;
  base::Slot from;
  base::Slot to;         // inclusive
  size_t max_bytes = 0;  // at least one entry is returned if there is one
};

// Reads a part of a snapshot of state.db. The driver then calls Replica::on_snapshot_read(), even
// if there is no such snapshot.
struct SnapshotRead {
  base::NodeId peer;        // the node that asked for it
  base::SnapshotId id = 0;  // 0: a snapshot that is already open, or else a new one
  uint64_t offset = 0;
  size_t max_bytes = 0;
  // If `id` is 0, the oldest acceptable snapshot slot. The log may not continue from an older one.
  base::Slot at_least;
};

// Verifies, syncs and loads a snapshot whose parts are all stored. The driver then calls
// Replica::install_snapshot() or Replica::on_snapshot_refused().
struct SnapshotCheck {
  base::SnapshotId id = 0;
  base::Slot slot;
};

// A line for the daemon's log. Notices are never emitted per request.
struct Notice {
  enum class Level : uint8_t { kInfo, kWarning, kError } level = Level::kInfo;
  std::string text;
  const char* event = nullptr;  // a fixed name, for alerts; most lines have none
};

struct Effects {
  std::vector<Outgoing> messages;
  std::vector<base::LogWrite> writes;
  std::vector<LogRead> reads;
  std::vector<SnapshotRead> snapshot_reads;
  std::vector<base::SnapshotPart> snapshot_writes;  // in order; on_snapshot_stored() after each
  std::optional<SnapshotCheck> snapshot_check;
  std::vector<Notice> notices;
  // P10: set if the new cell starts above the revisions of earlier cells, so that its initial state
  // isn't empty. The driver stores that state and this proposal in one write (store/new_cell.h),
  // and builds a new node from the disk. This replica ignores all further events.
  std::optional<FoundPropose> found_above;
  bool role_changed = false;          // role(), leader() or ballot() changed
  std::optional<std::string> fatal;   // the process must exit for this reason (P10, exit 78)
  const char* fatal_event = nullptr;  // like Notice::event, for `fatal`

  void send(base::NodeId to, Message message);
  void info(std::string text);
  void warn(std::string text, const char* event = nullptr);
  void error(std::string text);
  void clear();
};

}  // namespace holdfast::paxos
