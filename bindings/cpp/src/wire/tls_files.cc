#include "bindings/cpp/src/wire/tls_files.h"

#include <algorithm>
#include <filesystem>
#include <map>

#include "bindings/cpp/src/process/fork.h"
#include "bindings/cpp/src/wire/link_setup.h"
#include "rpc/results/endpoints.h"
#include "rpc/results/later_fields.h"
#include "rpc/tls/certificate.h"

namespace holdfast::client {
namespace {

// The files are reloaded later, when the program may have changed its working directory.
std::string absolute_name(const FileName& name) {
  if (name.empty()) return {};
  std::error_code error;
  const std::filesystem::path path = std::filesystem::absolute(name.string(), error);
  // Don't return an empty name: it means "no certificate", so the client would be unauthenticated.
  if (error) {
    throw bad_setup("can't resolve the relative paths of the TLS files: " + error.message());
  }
  return path.string();
}

}  // namespace

Error bad_setup(const std::string& why) {
  return {Code::invalid_argument, why, {{"configuration", "unusable"}}};
}

std::shared_ptr<rpc::Credentials> load_credentials(const TlsOptions& options,
                                                   bool key_may_be_readable) {
  if (options.cert.empty() != options.key.empty()) {
    throw bad_setup(
        "a client certificate requires its private key, and vice "
        "versa: give both cert and key");
  }
  if (options.cacert.empty()) {
    if (options.cert.empty()) return nullptr;
    throw bad_setup("a client certificate also requires the cell's CA certificate: set cacert");
  }
  const rpc::TlsFiles files{.cacert = absolute_name(options.cacert),
                            .cert = absolute_name(options.cert),
                            .key = absolute_name(options.key),
                            .key_may_be_readable = key_may_be_readable};
  using Loaded = std::map<rpc::TlsFiles, std::weak_ptr<rpc::Credentials>>;
  static PerProcess<Loaded> per_process;
  const auto guard = without_fork();
  Loaded& loaded = per_process.get([] { return Loaded(); });
  std::erase_if(loaded, [](const auto& each) { return each.second.expired(); });
  // Reload files that have changed or become invalid, so that a new Cell reports any error.
  if (auto known = loaded[files].lock(); known && known->is_as_loaded()) return known;
  try {
    auto fresh = std::make_shared<rpc::Credentials>(files);
    loaded[files] = fresh;
    return fresh;
  } catch (const rpc::TlsFileError& error) {
    throw bad_setup(error.what());
  }
}

LinkSetup link_setup(const Location& location) {
  const auto endpoints = rpc::later_fields<rpc::Endpoints>(location);
  LinkSetup setup;
  setup.only_sockets = std::ranges::all_of(
      endpoints.addresses, [](const std::string& each) { return each.starts_with("unix:"); });
  setup.never_plain = !location.tls.cacert.empty();
  // Sockets need no TLS files, so don't load them: a bad certificate must not block local access.
  if (!setup.only_sockets) {
    setup.credentials = load_credentials(location.tls, location.key_may_be_readable);
  }
  return setup;
}

}  // namespace holdfast::client
