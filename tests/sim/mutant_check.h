// Shows that the oracles find what they are for: every deliberate bug.
#pragma once

#include <string>
#include <string_view>

namespace holdfast::sim {

// Runs every mutant, or only the one named, each in a process of its own, until a seed finds it.
// `found_file` says which seeds to try first: those that found them the last time. It may be out of
// date, or "". Prints a table; false: not all were found.
bool check_mutants(std::string_view only, const std::string& found_file);

// The same, but it searches much longer, and then replaces the file in one step. A bug that it
// doesn't find keeps its line, so that the search for the others isn't lost.
bool find_mutants(std::string_view only, const std::string& found_file);

}  // namespace holdfast::sim
