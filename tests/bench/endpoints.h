// The endpoints that a helper of the benchmark gets as one argument.
#pragma once

#include <sstream>
#include <string>
#include <vector>

inline std::vector<std::string> split_endpoints(const std::string& text) {
  std::vector<std::string> parts;
  std::istringstream stream(text);
  for (std::string part; std::getline(stream, part, ',');) parts.push_back(part);
  return parts;
}
