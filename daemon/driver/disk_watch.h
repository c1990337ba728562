// A thread that looks after the data directory: whether it is still the one that was opened, how
// much room the disk has, and whether it still takes a write.
//
// A daemon whose files were replaced goes on writing into deleted ones, and what it promises there
// is gone with its next start. So a few times a second the names are asked which files they mean.
// That may stand still with the disk, which is why no other thread does it.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "lockcore/base/time.h"
#include "lockcore/store/space_reserve.h"

namespace holdfast::daemon {

class DiskWatch {
 public:
  // `on_replaced` is called on the thread, once, with what is wrong, in words.
  DiskWatch(std::string dir, const std::string& state_file,
            std::shared_ptr<store::SpaceReserve> space,
            std::function<void(std::string)> on_replaced);
  ~DiskWatch();

  // Another file is the record from now on. Called before the old one goes.
  void use(const std::string& state_file);

  // Makes a test write soon, unless one is under way.
  void probe(base::Instant now);
  struct Probe {
    std::optional<base::Instant> since;          // one is under way
    int error = 0;                               // the errno of the last one
    base::Duration took = {}, took_before = {};  // the last two
  };
  Probe last_probe() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace holdfast::daemon
