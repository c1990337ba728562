// Names of locks and keys that look like other names. The cell compares bytes: "deploy " is not
// "deploy", and an é of two code points is not the é of one.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// The name with escapes where the eye would miss something: `deploy\x20`, `cafe\u0301`.
std::string shown_name(std::string_view name);

// A warning if the name begins or ends with something invisible, and one if it is not in NFC.
std::vector<std::string> warnings_about(std::string_view name);

// The text of `why`, line by line, with its locks as shown_name() has them.
std::vector<std::string> lines_of(const Why& why);

// A key or a value as a result on stdout: as it is for a program, and harmless on a terminal.
std::string for_stdout(std::string_view bytes);

}  // namespace holdfast::cli
