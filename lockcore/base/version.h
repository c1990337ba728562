// What a program says to --version.
#pragma once

#include <string>

namespace holdfast::base {

// Such as "lockctl 0.2.0", and behind it " (commit 1a2b3c4)" in a build from git.
std::string version_line(const char* program);

}  // namespace holdfast::base
