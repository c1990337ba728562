// The configuration file: TOML, one key per setting, no tables.
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

#include <fmt/format.h>
#include <toml++/toml.h>

#include "daemon/config/settings.h"
#include "lockcore/base/nearest.h"
#include "lockcore/store/file_system.h"
#include "rpc/typed_text.h"

namespace holdfast::daemon {
namespace {

// What is wrong with the type of this value; empty: it was put into `given`.
std::string take_value(const Setting& setting, const toml::node& node, Given& given) {
  if (setting.kind == SettingKind::kNumber && !node.is_string()) {
    if (!node.is_integer())
      return fmt::format("must be a whole number, such as {} = 1", setting.key);
    given.values.push_back(std::to_string(node.as_integer()->get()));
  } else if (setting.kind == SettingKind::kBoolean && !node.is_string()) {
    if (!node.is_boolean()) return "must be true or false";
    given.values.emplace_back(node.as_boolean()->get() ? "true" : "false");
  } else if (const auto* text = node.as_string()) {
    given.values.push_back(text->get());
  } else if (setting.kind == SettingKind::kList && node.is_array()) {
    for (const toml::node& element : *node.as_array()) {
      const auto* element_text = element.as_string();
      if (element_text == nullptr) {
        return fmt::format("must be a list of strings: {} = [\"{}\"]", setting.key,
                           setting.placeholder);
      }
      given.values.push_back(element_text->get());
    }
  } else if (setting.kind == SettingKind::kDuration) {
    return fmt::format("must be a duration in quotes, such as {} = \"500ms\"", setting.key);
  } else {
    return fmt::format("must be a string in quotes: {} = \"{}\"", setting.key, setting.placeholder);
  }
  return "";
}

}  // namespace

GivenSettings read_file(const std::string& path, std::vector<Problem>& problems) {
  GivenSettings given;
  std::error_code error;
  bool directory = std::filesystem::is_directory(path, error);
  std::ifstream stream(path, std::ios::binary);
  if (!stream || directory) {
    const int why = directory ? EISDIR : errno;
    const char* advice =
        why == EACCES ? "; give this user access to the file and its directory, or pass another "
                        "file with --config (/dev/null for no file)"
        : why == ENOENT && !store::is_missing(path) ? "; a symbolic link in its path leads nowhere"
                                                    : "";
    problems.push_back({fmt::format("{}: can't be read: {}{}", path, std::strerror(why), advice)});
    return given;
  }
  std::string why;
  const std::optional<std::string> contents = rpc::read_toml_text(stream, why);
  if (!contents) {
    problems.push_back({fmt::format("{} {}", path, why)});
    return given;
  }
  toml::table table;
  try {
    table = toml::parse(*contents, path);
  } catch (const toml::parse_error& wrong) {
    problems.push_back({fmt::format("{}:{}: not valid TOML: {}", path, wrong.source().begin.line,
                                    wrong.description())});
    return given;
  }
  std::vector<std::string> keys;
  keys.reserve(std::size(kSettings));
  for (const Setting& setting : kSettings) keys.emplace_back(setting.key);
  for (const auto& [name, node] : table) {
    std::string_view key = name.str();
    auto place = fmt::format("{}:{}", path, name.source().begin.line);
    auto setting = std::ranges::find(kSettings, key, &Setting::key);
    if (setting == kSettings.end()) {
      const std::optional<std::string> near = base::nearest(key, keys);
      problems.push_back({fmt::format("{}: unknown key '{}'{}", place, key,
                                      near ? fmt::format(": did you mean '{}'?", *near) : "")});
      continue;
    }
    Given value{{}, fmt::format("{}: {}", place, key), false, path};
    std::string wrong = take_value(*setting, node, value);
    if (!wrong.empty()) {
      problems.push_back({fmt::format("{} {}", value.origin, wrong)});
    } else {
      given[std::string(key)] = std::move(value);
    }
  }
  return given;
}

std::string write_as_file(const GivenSettings& settings) {
  toml::table table;
  for (const auto& [key, given] : settings) {
    auto setting = std::ranges::find(kSettings, key, &Setting::key);
    if (setting->kind == SettingKind::kNumber) {
      table.insert(key, std::stoll(given.values.front()));
    } else if (setting->kind == SettingKind::kBoolean) {
      table.insert(key, given.values.front() == "true");
    } else if (setting->kind == SettingKind::kList) {
      toml::array list;
      for (const std::string& value : given.values) list.push_back(value);
      table.insert(key, std::move(list));
    } else {
      table.insert(key, given.values.front());
    }
  }
  std::ostringstream text;
  text << toml::toml_formatter(table, toml::toml_formatter::default_flags &
                                          ~toml::format_flags::allow_literal_strings)
       << '\n';
  return text.str();
}

}  // namespace holdfast::daemon
