// The text of --help: verbs in groups, and everything wrapped at words.
#pragma once

#include <string>

namespace CLI {
class App;
}

namespace holdfast::cli {

// Of the verb that was typed, or of lockctl itself.
std::string help_text(const CLI::App& root);

}  // namespace holdfast::cli
