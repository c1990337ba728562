// For a doctest case that can't run here: the end of ./dev test counts it as skipped, and says why.
#pragma once

#include <doctest/doctest.h>

#include <cstdio>

namespace holdfast {

// To be followed by a return from the case.
inline void skip(const char* reason) {
  std::printf("skipped: %s: %s\n", doctest::getContextOptions()->currentTest->m_name, reason);
}

}  // namespace holdfast
