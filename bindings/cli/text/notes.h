// Lines on stderr that are not errors: warnings, and news of what lockctl does.
#pragma once

#include <string>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

// "lockctl: ...", or with -o json {"note":{"message":"..."}}. The message may hold anything.
void note(const Context& context, const std::string& message);
// The same, unless -q.
void note_unless_quiet(const Context& context, const std::string& message);

}  // namespace holdfast::cli
