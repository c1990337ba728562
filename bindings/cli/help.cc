#include "bindings/cli/help.h"

#include <CLI/App.hpp>
#include <algorithm>
#include <sstream>
#include <utility>

#include "bindings/cli/text/output.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/usage.h"

namespace holdfast::cli {
namespace {

constexpr size_t kOptionColumn = 28;  // where the description of an option begins
constexpr size_t kVerbColumn = 18;
constexpr char kPositionals[] = "Positionals";

// "-w,--wait DUR"
std::string label_of(const CLI::Option& option) {
  std::string label;
  for (const std::string& name : option.get_snames()) label += "-" + name + ",";
  for (const std::string& name : option.get_lnames()) label += "--" + name;
  if (option.get_positional()) label = option.get_name();
  if (!option.get_option_text().empty()) return label + " " + option.get_option_text();
  if (option.get_positional() || option.get_items_expected_min() == 0) return label;
  return label + " " + option.get_type_name() + (option.get_required() ? " REQUIRED" : "");
}

class HelpPage {
 public:
  explicit HelpPage(const CLI::App& app) : app_(app) {
    add_prose(app.get_description());
    add_usage();
    const bool is_root = app.get_parent() == nullptr;
    if (!is_root) add_arguments();
    add_verbs();
    add_details();
    if (is_root) add_arguments();  // readers look for the subcommands first
    if (!is_root) text_ += "\nGlobal flags: lockctl --help\n";
  }
  const std::string& text() const { return text_; }

 private:
  void add_prose(const std::string& prose) {
    for (const std::string& line : wrapped(prose, width_)) text_ += line + "\n";
  }

  void add_entry(const std::string& label, const std::string& description, size_t column) {
    std::string start = "  " + label;
    if (start.size() + 2 > column) text_ += std::exchange(start, "") + "\n";
    for (const std::string& line : wrapped(description, width_ - column)) {
      start.resize(column, ' ');
      text_ += std::exchange(start, "") + line + "\n";
    }
  }

  void add_usage() {
    std::string usage = "Usage: " + path_of(app_) + " [OPTIONS]";
    for (const CLI::Option* option : app_.get_options()) {
      if (!option->get_positional()) continue;
      const std::string name = option->get_name() + (option->get_expected_max() > 1 ? "..." : "");
      usage += option->get_required() ? " " + name : " [" + name + "]";
    }
    if (!children(app_).empty()) {
      usage += app_.get_require_subcommand_min() > 0 ? " SUBCOMMAND" : " [SUBCOMMAND]";
    }
    if (takes_command(app_.get_name())) {
      usage += app_.get_name() == "run" ? " -- CMD [ARG...]" : " [-- CMD [ARG...]]";
    }
    add_prose(usage);
  }

  void add_arguments() {
    add_group(kPositionals);
    for (const std::string& heading : app_.get_groups()) add_group(heading);
  }

  void add_group(const std::string& heading) {
    bool is_first = true;
    for (const CLI::Option* option : app_.get_options()) {
      if ((option->get_positional() ? kPositionals : option->get_group()) != heading) continue;
      if (std::exchange(is_first, false)) text_ += "\n" + heading + ":\n";
      add_entry(label_of(*option), option->get_description(), kOptionColumn);
    }
  }

  void add_verbs() {
    const std::vector<const CLI::App*> verbs = children(app_);
    if (verbs.empty()) return;
    text_ += "\nSubcommands:\n";
    std::string group;
    for (const CLI::App* verb : verbs) {
      if (app_.get_parent() == nullptr && verb->get_group() != group) {
        group = verb->get_group();
        text_ += "\n" + group + ":\n";
      }
      add_entry(verb->get_name(), verb->get_description(), kVerbColumn);
    }
  }

  // Prose is rewrapped. Examples, which are indented, are left as they are.
  void add_details() {
    if (app_.get_footer().empty()) return;
    text_ += "\n";
    std::istringstream lines(app_.get_footer());
    std::string paragraph;
    for (std::string line; std::getline(lines, line);) {
      if (!line.empty() && line[0] != ' ' && !line.starts_with("Example")) {
        paragraph += line + " ";
        continue;
      }
      add_prose(std::exchange(paragraph, ""));
      text_ += line + "\n";
    }
    add_prose(paragraph);
  }

  const CLI::App& app_;
  const size_t width_ =
      std::clamp(terminal_columns().value_or(kUsualColumns), 2 * kOptionColumn, kUsualColumns);
  std::string text_;
};

}  // namespace

std::string help_text(const CLI::App& root) {
  return HelpPage(deepest(root)).text();
}

}  // namespace holdfast::cli
