// Formats --help, with the subcommands in groups and the text word-wrapped.
#pragma once

#include <string>

namespace CLI {
class App;
}

namespace holdfast::cli {

// Returns the help for the subcommand that was typed, or for lockctl itself.
std::string help_text(const CLI::App& root);

}  // namespace holdfast::cli
