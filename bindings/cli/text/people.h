// How holders and owners are shown to people.
#pragma once

#include <string>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// "host:pid"
inline std::string where(const Owner& owner) {
  return owner.host + ":" + std::to_string(owner.pid);
}

// The process of a kept hold is gone on purpose: its pid would look like that of a crashed holder.
inline std::string where(const Holder& holder) {
  return holder.kept ? "(kept by --at-least)" : where(holder.owner);
}

// The user that a client says it is, and its proven name if that tells more: "svc [alice]".
inline std::string user_of(const Owner& owner) {
  const std::string name = proven_of(owner).name;
  if (name == "*" || name == "unix:" + owner.user) return owner.user;
  return owner.user.empty() ? "[" + name + "]" : owner.user + " [" + name + "]";
}

// "user program: reason", as far as known.
inline std::string who(const Owner& owner) {
  std::string out = user_of(owner);
  if (!owner.program.empty()) out += (out.empty() ? "" : " ") + owner.program;
  if (!owner.reason.empty()) out += (out.empty() ? "" : ": ") + owner.reason;
  return out;
}

}  // namespace holdfast::cli
