// The signal state and the arguments with which lockctl was started.
#pragma once

#include <signal.h>

#include <cstddef>

namespace holdfast::cli {

// How this process was started; `run` gives CMD the same.
struct Inherited {
  sigset_t mask;
  bool pipe_ignored = false;
  bool child_ignored = false;
  char* arguments = nullptr;  // the memory that `ps` shows
  size_t arguments_size = 0;
};

}  // namespace holdfast::cli
