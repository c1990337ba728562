// What was typed and makes no sense: which word it is, and what would be right.
#pragma once

#include <string>
#include <vector>

namespace CLI {
class App;
class ParseError;
}  // namespace CLI

namespace holdfast::cli {

using Words = std::vector<std::string>;

// The verbs below this one.
std::vector<const CLI::App*> children(const CLI::App& app);

// The verb that was typed, after parsing: `open` of "lockctl lease open".
const CLI::App& deepest(const CLI::App& app);
// "lockctl lease open"
std::string path_of(const CLI::App& app);

// Index of the first word that isn't an option or an option's value: the verb, or "--". The number
// of words if there is none.
size_t find_verb(const CLI::App& app, const Words& typed);

// Does what stands behind "--" belong to a command that this verb runs?
bool takes_command(const std::string& verb);

// UsageError: a verb, or a verb below it, that doesn't exist, or an unknown option before it.
void check_verbs(const CLI::App& app, const Words& typed);

// UsageError: an option took the name of another option for its value, as `--reason $UNSET -n`
// makes it do. Call it after parsing.
void check_values(const CLI::App& app);

// Whether the answer is wanted as JSON, for errors that come up before the options are understood.
bool wants_json(const Words& typed);

// The names of locks and keys, and the prefixes, that the chosen verb was given.
Words names_typed(const CLI::App& app);

// What CLI11 found wrong, in our words.
std::string explain(const CLI::App& app, const CLI::ParseError& error, const Words& typed);

}  // namespace holdfast::cli
