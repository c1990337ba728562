// Pending backup reads. Each waits until state.db is recent enough, and then for the writer thread.
#pragma once

#include <kj/async.h>

#include <deque>
#include <vector>

#include "lockcore/base/snapshot.h"
#include "lockcore/store/writer_thread.h"

namespace holdfast::daemon {

class BackupReaders {
 public:
  struct Wanted {
    base::SnapshotId id = 0;  // 0: start a new snapshot
    uint64_t offset = 0;
    size_t max_bytes = 0;
    base::Slot at_least;  // a new snapshot must include this slot
  };

  // Resolves to a part with ID 0 if too many reads are already pending.
  kj::Promise<base::SnapshotPart> add(const Wanted& wanted);
  // Passes to the writer thread each read that can be served now that `recorded` is in state.db.
  void ask(store::WriterThreads& writer, base::Slot recorded);
  void on_part(base::SnapshotPart part);  // the writer responds in request order

 private:
  struct Reader {
    kj::Own<kj::PromiseFulfiller<base::SnapshotPart>> fulfiller;
    Wanted wanted;
  };
  std::vector<Reader> waiting_;
  std::deque<Reader> asked_;
};

}  // namespace holdfast::daemon
