#include "daemon/config/settings.h"

#include <algorithm>
#include <cctype>
#include <cstring>
#include <sstream>
#include <utility>

#include <fmt/format.h>
#include <CLI/CLI.hpp>

#include "lockcore/base/nearest.h"

namespace holdfast::daemon {
namespace {

constexpr std::string_view kEnvironmentPrefix = "HOLDFASTD_";

std::string environment_name(std::string_view key) {
  std::string name(kEnvironmentPrefix);
  for (char c : key) {
    name += c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  }
  return name;
}

std::string did_you_mean(std::string_view mistyped, const std::vector<std::string>& words) {
  const std::optional<std::string> near = base::nearest(mistyped, words);
  return near ? fmt::format(": did you mean {}?", *near) : "";
}

void report_unknown_flags(const std::vector<std::string>& extras, std::vector<Problem>& problems) {
  std::vector<std::string> flags{"--config",       "--force-new-cell", "--lost",    "--longest-ttl",
                                 "--give-up-cell", "--check-config",   "--version", "--help"};
  for (const Setting& setting : kSettings) flags.push_back(fmt::format("--{}", setting.key));
  auto is_flag = [](const std::string& extra) { return extra.starts_with("-"); };
  bool any_flag = std::ranges::any_of(extras, is_flag);
  for (const std::string& extra : extras) {
    if (is_flag(extra)) {
      std::string flag = extra.substr(0, extra.find('='));
      problems.push_back({fmt::format("unknown flag {}{}", flag, did_you_mean(flag, flags)), true});
    } else if (!any_flag) {  // else it may well be the unknown flag's value
      problems.push_back({fmt::format("unexpected '{}': holdfastd takes flags only", extra), true});
    }
  }
}

constexpr size_t kHelpColumns = 80;
constexpr size_t kDescriptionColumn = 28;

// `start`, followed by the words of `text` from column `indent` on, wrapped at kHelpColumns.
std::string help_paragraph(const std::string& text, size_t indent = 0, std::string start = "") {
  std::string done;
  std::string line = std::move(start);
  if (!line.empty() && line.size() + 2 > indent) done += std::exchange(line, "") + "\n";
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    if (line.size() + 1 + word.size() > kHelpColumns) done += std::exchange(line, "") + "\n";
    line.resize(line.size() > indent ? line.size() + 1 : indent, ' ');
    line += word;
  }
  return done + line + "\n";
}

// CLI11's own help doesn't wrap, and adds the names of validators to those of values.
std::string help_page(const CLI::App& app) {
  std::string page = help_paragraph(app.get_description());
  page += "Usage: holdfastd [OPTIONS]\n\nOptions:\n";
  for (const CLI::Option* option : app.get_options()) {
    std::string label = "  ";
    for (const std::string& name : option->get_snames()) label += "-" + name + ",";
    label += "--" + option->get_lnames().front();
    if (option->get_items_expected_min() > 0) {
      const std::string& value = option->get_option_text();
      label += " " + (value.empty() ? option->get_type_name() : value);
    }
    page += help_paragraph(option->get_description(), kDescriptionColumn, label);
  }
  return page + "\n" + help_paragraph(app.get_footer());
}

}  // namespace

CommandLine read_flags(int argc, const char* const* argv, std::vector<Problem>& problems) {
  CommandLine line;
  CLI::App app("One node of a Holdfast cell, a distributed lock manager replicated by Paxos.",
               "holdfastd");
  app.allow_extras();
  app.set_help_flag("-h,--help", "Print this help and exit");
  app.footer(
      "Every flag except the last five is also an environment variable (HOLDFASTD_DATA_DIR)\n"
      "and, except for --config, a key of the configuration file (data-dir).\n"
      "See holdfastd(8) and holdfastd.toml(5).");
  app.add_option("--config", line.config_file,
                 "Configuration file (default /etc/holdfast/holdfastd.toml, if there is one)")
      ->type_name("FILE");
  std::map<std::string_view, std::vector<std::string>> values;
  for (const Setting& setting : kSettings) {
    if (setting.placeholder.empty()) {
      app.add_flag(fmt::format("--{}", setting.key))
          ->description(std::string(setting.help))
          ->each([&given = values[setting.key]](const std::string& value) { given = {value}; });
      continue;
    }
    // allow_extra_args(false): "--listen A B" must not swallow B.
    CLI::Option* option = app.add_option(fmt::format("--{}", setting.key), values[setting.key],
                                         std::string(setting.help));
    option->type_name(std::string(setting.placeholder))->expected(1)->allow_extra_args(false);
    option->multi_option_policy(setting.key == "listen" ? CLI::MultiOptionPolicy::TakeAll
                                                        : CLI::MultiOptionPolicy::Throw);
  }
  app.add_flag("--force-new-cell", line.force_new_cell,
               "After the permanent loss of a majority, create a new cell with only this node. All "
               "leases are closed. Use it once, manually: see the manual's backup.md");
  app.add_option(
         "--lost", line.lost,
         "With --force-new-cell: treat these nodes as permanently lost, even if their host names "
         "don't resolve")
      ->type_name("ID,...")
      ->option_text("ID,...")
      ->delimiter(',')
      ->check(CLI::PositiveNumber);
  app.add_option(
         "--longest-ttl", line.longest_ttl,
         "With --force-new-cell: how long the new cell grants nothing, so that the old leases "
         "expire (default: the longest TTL and lock-delay in the data, at least 10s)")
      ->option_text("DURATION");
  app.add_flag("--give-up-cell", line.give_up_cell,
               "Abandon this node's single-node cell: move its data aside, and exit. Use it once, "
               "manually: see the manual's install.md");
  app.add_flag("--check-config", line.check_config,
               "Check the configuration, print the effective settings and exit");
  app.add_flag("--version", line.version, "Print the version and exit");
  try {
    app.parse(argc, argv);
  } catch (const CLI::CallForHelp&) {
    line.help = help_page(app);
    return line;
  } catch (const CLI::ArgumentMismatch& error) {
    problems.push_back(
        {fmt::format("{} (a flag takes one value; only --listen may be repeated)", error.what()),
         true});
  } catch (const CLI::ParseError& error) {
    problems.push_back({error.what(), true});
  }
  report_unknown_flags(app.remaining(), problems);
  if (app.count("--config") != 0 && line.config_file.empty() && problems.empty()) {
    problems.push_back({"--config: must not be empty; /dev/null means no file", true});
  }
  for (auto& [key, given] : values) {
    if (given.empty()) continue;
    line.settings[std::string(key)] = {std::move(given), fmt::format("--{}", key), true};
  }
  return line;
}

GivenSettings read_environment(const char* const* environment, std::string& config_file,
                               std::vector<Problem>& problems) {
  GivenSettings given;
  std::vector<std::string> names{environment_name("config")};
  for (const Setting& setting : kSettings) names.push_back(environment_name(setting.key));
  for (; *environment != nullptr; ++environment) {
    std::string_view variable(*environment);
    if (!variable.starts_with(kEnvironmentPrefix)) continue;
    size_t equals = variable.find('=');
    std::string name(variable.substr(0, equals));
    std::string value(equals == std::string_view::npos ? "" : variable.substr(equals + 1));
    auto found = std::ranges::find(names, name);
    // Kubernetes sets these in every pod beside a Service whose name is or begins with "holdfastd".
    const bool is_of_service = name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT") ||
                               name.contains("_PORT_") ||
                               (name.ends_with("_PORT") && value.contains("://"));
    if (is_of_service) continue;
    if (found == names.end()) {
      problems.push_back(
          {fmt::format("environment: unknown variable {}{}", name, did_you_mean(name, names))});
    } else if (value.empty()) {
      continue;  // as if it were not set, as shells have it
    } else if (found == names.begin()) {
      config_file = value;
    } else {
      const Setting& setting = kSettings[static_cast<size_t>(found - names.begin() - 1)];
      given[std::string(setting.key)] = {{value}, fmt::format("environment: {}", name)};
    }
  }
  return given;
}

}  // namespace holdfast::daemon
