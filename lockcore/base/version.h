// The output of --version.
#pragma once

#include <string>

namespace holdfast::base {

// Returns, for example, "lockctl 0.9.0", followed by " (commit 1a2b3c4)" in a build from git.
std::string version_line(const char* program);

}  // namespace holdfast::base
