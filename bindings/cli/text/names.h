// Handles names of locks and keys that look like other names. The cell compares bytes, so "deploy "
// is not "deploy", and a decomposed é is not a precomposed é.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// Returns the name with its easily overlooked characters escaped: `deploy\x20`, `cafe\u0301`.
std::string shown_name(std::string_view name);

// A warning if the name begins or ends with something invisible, and one if it is not in NFC.
std::vector<std::string> warnings_about(std::string_view name);

// Splits the text of `why` into lines, with the lock names escaped by shown_name().
std::vector<std::string> lines_of(const Why& why);

// Prepares a key or a value for stdout: unchanged for a pipe or file, and escaped for a terminal.
std::string for_stdout(std::string_view bytes);

}  // namespace holdfast::cli
