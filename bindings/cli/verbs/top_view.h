// What `top` asks the cell, and the lines that it makes of the answers.
#pragma once

#include <string>
#include <vector>

#include "bindings/cli/text/results.h"

namespace holdfast::cli {

TopView look_at(Cell& cell);  // throws Error
std::vector<std::string> lines_of(const TopView& view);

}  // namespace holdfast::cli
