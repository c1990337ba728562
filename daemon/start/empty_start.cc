#include "daemon/start/empty_start.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <string>
#include <vector>

#include "rpc/manual.h"

namespace holdfast::daemon {

void check_empty_start(const Config& config) {
  if (config.is_packaged_service && !config.names_its_cell) {
    throw NotConfigured(fmt::format(
        "this node has no data, and neither `cluster` nor `join` is set. To create a cell, run "
        "`lockctl init`: see {}. For a single node, see install.md",
        rpc::manual_page("production.md")));
  }
  std::vector<std::string> missing;
  if (config.listens_beyond_loopback && !config.names_its_cell) {
    missing.emplace_back(
        "Set `join` to add it to an existing cell, or `cluster` to bootstrap a new one. If it was "
        "a member before, a new cell would grant the same locks as the old one.");
  }
  if (config.lacks_tls_setting) {
    missing.emplace_back(
        "Set `tls`: `lockctl init` creates certificates and a configuration with tls = "
        "\"required\". On a network where everyone may read and change everything, set tls = "
        "\"off\".");
  }
  if (missing.empty()) return;
  throw SettingMissing(fmt::format(
      "this node belongs to no cell yet, and {}. {}",
      config.listens_beyond_loopback ? "listens beyond loopback" : "was given certificates",
      fmt::join(missing, " ")));
}

}  // namespace holdfast::daemon
