#include "daemon/driver/backup_readers.h"

#include <utility>

namespace holdfast::daemon {

kj::Promise<base::SnapshotPart> BackupReaders::add(const Wanted& wanted) {
  constexpr size_t kMaxReaders = 16;
  if (waiting_.size() + asked_.size() >= kMaxReaders) return base::SnapshotPart{};
  auto pair = kj::newPromiseAndFulfiller<base::SnapshotPart>();
  waiting_.push_back({kj::mv(pair.fulfiller), wanted});
  return kj::mv(pair.promise);
}

void BackupReaders::ask(store::WriterThreads& writer, base::Slot recorded) {
  for (Reader& reader : std::exchange(waiting_, {})) {
    const Wanted& wanted = reader.wanted;
    if (wanted.id == 0 && recorded < wanted.at_least) {
      waiting_.push_back(std::move(reader));
    } else {
      writer.read_snapshot({}, wanted.id, wanted.offset, wanted.max_bytes, wanted.at_least);
      asked_.push_back(std::move(reader));
    }
  }
}

void BackupReaders::on_part(base::SnapshotPart part) {
  asked_.front().fulfiller->fulfill(std::move(part));
  asked_.pop_front();
}

}  // namespace holdfast::daemon
