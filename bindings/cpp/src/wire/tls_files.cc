#include "bindings/cpp/src/wire/tls_files.h"

#include <filesystem>
#include <map>

#include "bindings/cpp/src/process/fork.h"
#include "rpc/tls/certificate.h"

namespace holdfast::client {
namespace {

// The files are read again later, when the program may be in another directory.
std::string absolute_name(const FileName& name) {
  std::error_code ignored;
  return name.empty() ? "" : std::filesystem::absolute(name.string(), ignored).string();
}

}  // namespace

Error bad_setup(const std::string& why) {
  return {Code::invalid_argument, why, {{"configuration", "unusable"}}};
}

std::shared_ptr<rpc::Credentials> load_credentials(const TlsOptions& options) {
  if (options.cert.empty() != options.key.empty()) {
    throw bad_setup("a certificate and its key go together: give both cert and key");
  }
  if (options.cacert.empty()) {
    if (options.cert.empty()) return nullptr;
    throw bad_setup("a certificate is of no use without the cell's CA: give cacert too");
  }
  const rpc::TlsFiles files{absolute_name(options.cacert), absolute_name(options.cert),
                            absolute_name(options.key)};
  using Loaded = std::map<rpc::TlsFiles, std::weak_ptr<rpc::Credentials>>;
  static PerProcess<Loaded> per_process;
  const auto guard = without_fork();
  Loaded& loaded = per_process.get([] { return Loaded(); });
  std::erase_if(loaded, [](const auto& each) { return each.second.expired(); });
  // Files that are in use may have been spoilt since: a new connection says so.
  if (auto known = loaded[files].lock(); known && known->is_as_loaded()) return known;
  try {
    auto fresh = std::make_shared<rpc::Credentials>(files);
    loaded[files] = fresh;
    return fresh;
  } catch (const rpc::TlsFileError& error) {
    throw bad_setup(error.what());
  }
}

}  // namespace holdfast::client
