// Deliberate bugs, by which the simulator's oracles are checked: tests/sim/planted says what
// each of them is and who finds it. HF_MUTANT(name) stands where the bug would be.
//
// Only the simulator and builds with sanitizers compile them in. Elsewhere it is a constant false.
#pragma once

#ifdef HOLDFAST_MUTANTS
#include <string_view>

namespace holdfast::base {
inline std::string_view active_mutant;  // set before anything runs; empty: none
}

// Unlikely, so that what it would do lies out of the way of what runs.
#define HF_MUTANT(name) __builtin_expect(::holdfast::base::active_mutant == #name, false)
#else
#define HF_MUTANT(name) false
#endif
