// Cell time, remembered for the next process of this node.
//
// The state says what it was at the last batch; how long ago that is, the node counts
// (node/cell_clock.h), and would forget when it restarts. So it notes beside its databases what it
// was when the state was recorded. The clock of leases goes on between two processes, but not over
// a reboot, which the note shows: then what has waited in an idle cell seems to have waited for
// less. The note needs no sync, as only a power failure could take it.
#pragma once

#include <cstdint>
#include <string>

#include "lockcore/base/ids.h"
#include "lockcore/base/time.h"
#include "lockcore/store/writer_thread.h"

namespace holdfast::daemon {

struct CellTime {
  base::CellId cell;
  base::Slot recorded;  // the state is that after this slot
  uint64_t ms = 0;
};

// Writes it on the record's thread, since a disk may stall.
void note_cell_time(store::WriterThreads& writer, const std::string& data_dir, const CellTime& now);
// What it is by now, at least; 0: that isn't known of this cell's state after this slot.
uint64_t noted_cell_time_ms(const std::string& data_dir, base::CellId cell, base::Slot recorded);

}  // namespace holdfast::daemon
