// LossForwarder: an on_lost callback of a language binding, which only passes the loss on.
//
// A loss that reaches a program's callback is logged as info. A binding needs to hear of losses
// even if its program has set no callback, and those losses must remain warnings.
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
