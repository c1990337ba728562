// A thread that looks after the data directory: whether it is still the one that was opened, and
// how much room the disk has.
//
// A daemon whose files were replaced goes on writing into deleted ones, and what it promises there
// is gone with its next start. So a few times a second the names are asked which files they mean.
// That may stand still with the disk, which is why no other thread does it.
#pragma once

#include <functional>
#include <memory>
#include <string>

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

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace holdfast::daemon
