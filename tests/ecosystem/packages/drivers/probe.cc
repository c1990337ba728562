// Tries settings, as probes.py describes.
#include <holdfast/holdfast.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <string>

int main(int argc, char** argv) {
  for (char** args = argv + 1; args < argv + argc; args += 6) {
    std::string outcome = "refused ";
    try {
      holdfast::CellOptions options{.tls = {args[3], args[4], args[5]}};
      options.request_timeout = std::chrono::milliseconds(std::stoi(args[1]));
      if (*args[2] != '\0') options.endpoints = {args[2]};
      auto cell = holdfast::Cell::connect(options);
      outcome = "failed ";
      if (cell.lock(args[0]).try_acquire().has_value()) outcome = "ok";
    } catch (const holdfast::Error& error) {
      outcome += error.what();
    }
    std::ranges::replace(outcome, '\n', ' ');
    std::puts(outcome.c_str());
  }
}
