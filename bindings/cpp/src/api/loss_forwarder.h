// LossForwarder: marks an on_lost callback that belongs to a language binding, not to the program.
//
// A loss is logged as info if the program has a callback for it. A binding installs its callback
// even if the program has set none, and those losses must still be logged as warnings.
#pragma once

#include <holdfast/holdfast.h>

#include <functional>

namespace holdfast::detail {

struct LossForwarder {
  void operator()(const Error& why) const { forward(why); }

  std::function<void(const Error&)> forward;
};

inline bool handles_loss(const std::function<void(const Error&)>& callback) {
  return callback && callback.target<LossForwarder>() == nullptr;
}

}  // namespace holdfast::detail
