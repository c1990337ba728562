// The flags that every verb understands.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cli/text/output.h"

namespace CLI {
class App;
}

namespace holdfast::cli {

struct Globals {
  std::vector<std::string> endpoints;  // empty: the library's default
  bool local = false;                  // --local: `endpoints` is this machine's socket
  std::string cacert, cert, key;       // empty: the library's default
  bool key_may_be_readable = false;
  std::chrono::milliseconds timeout{5000};
  bool timeout_was_typed = false;
  bool json = false;
  bool quiet = false;
  bool verbose = false;
  bool no_pager = false;
  ColorWhen color = ColorWhen::automatic;
};

class GlobalFlags {
 public:
  void add_to(CLI::App& app);
  // What was typed and, where nothing was, what the environment says. UsageError.
  Globals settle() const;

 private:
  std::optional<std::string> endpoints_;
  std::optional<std::chrono::milliseconds> timeout_;
  std::string output_;
  std::string color_ = "auto";
  Globals globals_;
};

}  // namespace holdfast::cli
