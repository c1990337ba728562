// Operators who wait for a part of a snapshot: first until enough is recorded, then for the writer.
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
    base::SnapshotId id = 0;  // 0: of a new snapshot
    uint64_t offset = 0;
    size_t max_bytes = 0;
    base::Slot at_least;  // a new one holds the state through this slot
  };

  // A part without an id: too many wait already.
  kj::Promise<base::SnapshotPart> add(const Wanted& wanted);
  // Asks the writer for the parts that `recorded` allows.
  void ask(store::WriterThreads& writer, base::Slot recorded);
  void on_part(base::SnapshotPart part);  // the writer answers in the order of asking

 private:
  struct Reader {
    kj::Own<kj::PromiseFulfiller<base::SnapshotPart>> fulfiller;
    Wanted wanted;
  };
  std::vector<Reader> waiting_;
  std::deque<Reader> asked_;
};

}  // namespace holdfast::daemon
