// Finds the cell's endpoints and the client's TLS files. The sources, in order of precedence, are
// the caller's options, the environment, client.toml, and the local node's socket.
#include <holdfast/holdfast.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <sstream>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <toml++/toml.h>

#include "bindings/cpp/src/wire/endpoints.h"
#include "bindings/cpp/src/wire/log_setting.h"
#include "bindings/cpp/src/wire/tls_files.h"
#include "lockcore/base/nearest.h"
#include "rpc/results/endpoints.h"
#include "rpc/results/later_fields.h"
#include "rpc/typed_text.h"

namespace holdfast {
namespace {

constexpr const char* kMachineClientFile = "/etc/holdfast/client.toml";
constexpr const char* kMachineSocket = "/run/holdfast/holdfast.sock";
constexpr const char* kDefaultEndpoint = "127.0.0.1:7420";

// The callbacks that a CellOptions stores in `spare.more`.
struct CellCallbacks {
  std::function<void(const std::string&)> on_warning;
};

void warn(const CellOptions& options, const std::string& message) {
  if (const auto handler = rpc::later_fields<CellCallbacks>(options).on_warning) {
    handler(message);
  } else {
    std::fprintf(stderr, "holdfast: %s\n", message.c_str());
  }
}

// Uses secure_getenv(), so that the user of a setuid program can't choose its cell or its key.
std::string variable(const char* name) {
  const char* value = secure_getenv(name);
  return value != nullptr ? value : "";
}

bool variable_is_true(const char* name) {
  const std::string value = variable(name);
  if (value == "true" || value == "1") return true;
  if (value.empty() || value == "false" || value == "0") return false;
  throw client::bad_setup(fmt::format("{}: write true or false", name));
}

// -- client.toml ----------------------------------------------------------------------------------

// The advice for a file that sets the cell's ID as a separate key, instead of in the endpoints.
std::string cell_key_advice(const std::string& value) {
  return fmt::format(
      R"(the cell's ID belongs in the endpoints: write endpoints = ["HOST:PORT", "cell:{}"])",
      client::looks_like_cell_id(value) ? value : "ID");
}

// `number` starts at 1.
bool line_begins_with_cell(const std::string& contents, size_t number) {
  std::istringstream lines(contents);
  std::string line;
  for (size_t i = 0; i < number; ++i) std::getline(lines, line);
  return rpc::strip_space(line).starts_with("cell");
}

// `place` is "FILE:LINE".
std::vector<std::string> read_endpoints(const toml::node& value, const std::string& place) {
  std::string list = value.value_or(std::string());
  if (const toml::array* items = value.as_array(); items && items->is_homogeneous<std::string>()) {
    for (const toml::node& item : *items) list += item.value_or(std::string()) + ",";
  }
  std::vector<std::string> endpoints = client::split_endpoints(list);
  std::string why = endpoints.empty() ? "write endpoints = [\"HOST:PORT\", ...]" : "";
  for (const std::string& endpoint : endpoints) {
    if (why.empty()) client::parse_endpoint(endpoint, why);
  }
  if (!why.empty()) throw client::bad_setup(fmt::format("{}: endpoints: {}", place, why));
  return endpoints;
}

void read_key(Location& to, const std::string& key, const toml::node& value,
              const std::string& place) {
  if (key == "endpoints") {
    to.endpoints = read_endpoints(value, place);
    return;
  }
  if (key == "key-may-be-readable") {
    if (!value.is_boolean())
      throw client::bad_setup(fmt::format("{}: write {} = true", place, key));
    to.key_may_be_readable = value.value_or(false);
    return;
  }
  if (key.starts_with("cell")) {
    throw client::bad_setup(fmt::format("{}: unknown key '{}': {}", place, key,
                                        cell_key_advice(value.value_or(std::string()))));
  }
  FileName* file = key == "cacert" ? &to.tls.cacert
                   : key == "cert" ? &to.tls.cert
                   : key == "key"  ? &to.tls.key
                                   : nullptr;
  if (file == nullptr) {
    // Ignoring an unknown key, such as a mistyped `endpoints`, could select the wrong cell.
    const auto near =
        base::nearest(key, {"endpoints", "cacert", "cert", "key", "key-may-be-readable"});
    throw client::bad_setup(fmt::format(
        "{}: unknown key '{}': {}", place, key,
        near ? "did you mean '" + *near + "'?"
             : "the valid keys are endpoints, cacert, cert, key and key-may-be-readable"));
  }
  std::string name = value.value_or(std::string());
  if (name.empty()) {
    throw client::bad_setup(fmt::format("{}: write {} = \"FILE\"", place, key));
  }
  if (name.starts_with("~/")) {
    if (variable("HOME").empty()) {
      throw client::bad_setup(
          fmt::format("{}: {} begins with ~/, but HOME is not set", place, key));
    }
    name = variable("HOME") + name.substr(1);
  }
  *file = (std::filesystem::path(to.source).parent_path() / name).string();
}

// Only a nonexistent file counts as missing. An inaccessible one is an error, because the next
// source may name a different cell, which would grant a lock that is already held.
bool is_missing(const std::string& path) {
  const auto refuse = [&path](const std::string& why) {
    return client::bad_setup(
        fmt::format("can't access the configuration file {}: {}. Make it "
                    "accessible, or set HOLDFAST_ENDPOINTS",
                    path, why));
  };
  struct stat found {};
  if (stat(path.c_str(), &found) == 0) return false;
  if (errno != ENOENT && errno != ENOTDIR) throw refuse(std::strerror(errno));
  for (std::filesystem::path part = path; part.has_relative_path(); part = part.parent_path()) {
    if (lstat(part.c_str(), &found) != 0) continue;
    if (stat(part.c_str(), &found) == 0) break;
    throw refuse(part.string() + " is a link to nothing");
  }
  return true;
}

// A missing file yields a Location with no settings.
Location read_client_file(const std::string& path) {
  Location read{.source = path};
  if (is_missing(path)) return read;
  std::error_code ignored;
  if (!std::filesystem::is_regular_file(path, ignored)) {
    throw client::bad_setup(path + " is not a regular file");
  }
  std::ifstream file(path);
  if (!file) throw client::bad_setup(fmt::format("{}: {}", path, std::strerror(errno)));
  std::string why;
  const std::optional<std::string> contents = rpc::read_toml_text(file, why);
  if (!contents) throw client::bad_setup(fmt::format("{} {}", path, why));
  try {
    for (const auto& [key, value] : toml::parse(*contents, path)) {
      read_key(read, std::string(key.str()), value,
               fmt::format("{}:{}", path, key.source().begin.line));
    }
  } catch (const toml::parse_error& wrong) {
    const size_t line = wrong.source().begin.line;
    // An ID that was pasted without quotes is a syntax error.
    const std::string advice =
        line_begins_with_cell(*contents, line) ? "; " + cell_key_advice({}) : "";
    throw client::bad_setup(
        fmt::format("{}:{}: not valid TOML: {}{}", path, line, wrong.description(), advice));
  }
  return read;
}

std::vector<std::string> client_files() {
  std::string directory = variable("XDG_CONFIG_HOME");
  if (directory.empty() && !variable("HOME").empty()) directory = variable("HOME") + "/.config";
  if (directory.empty()) return {kMachineClientFile};
  return {directory + "/holdfast/client.toml", kMachineClientFile};
}

// -- this machine's socket ------------------------------------------------------------------------

bool somebody_listens(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) return false;
  std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) {
    throw Error(Code::resource_exhausted,
                fmt::format("can't check whether a node listens on the socket {}: {}", path,
                            std::strerror(errno)));
  }
  // EAGAIN means a busy daemon. Don't skip it, because the next candidate may be in another cell.
  const bool listens =
      connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 || errno == EAGAIN;
  close(fd);
  return listens;
}

// Returns the first default socket path on which a daemon is listening, or an empty string.
std::string living_socket() {
  std::vector<std::string> paths;
  if (geteuid() != 0) {
    if (const std::string runtime = variable("XDG_RUNTIME_DIR"); !runtime.empty()) {
      paths.push_back(runtime + "/holdfast/holdfast.sock");
    }
    if (const std::string state = variable("XDG_STATE_HOME"); !state.empty()) {
      paths.push_back(state + "/holdfast/holdfast.sock");
    } else if (const std::string home = variable("HOME"); !home.empty()) {
      paths.push_back(home + "/.local/state/holdfast/holdfast.sock");
    }
  }
  paths.emplace_back(kMachineSocket);
  for (const std::string& path : paths) {
    if (somebody_listens(path)) return path;
  }
  return {};
}

// Fills the missing endpoints and each missing TLS file from a source of lower precedence.
void complete(Location& found, const Location& place) {
  if (found.tls.cacert.empty()) found.tls.cacert = place.tls.cacert;
  if (found.tls.cert.empty()) found.tls.cert = place.tls.cert;
  if (found.tls.key.empty()) found.tls.key = place.tls.key;
  found.key_may_be_readable |= place.key_may_be_readable;
  if (!found.endpoints.empty()) return;
  found.endpoints = place.endpoints;
  found.source = place.source;
}

// Parses an endpoint. The client uses TLS exactly if it has a CA, so a URL scheme must match that.
client::GivenEndpoint checked_endpoint(const std::string& endpoint, bool has_ca) {
  using Scheme = client::GivenEndpoint::Scheme;
  std::string why;
  const auto given = client::parse_endpoint(endpoint, why);
  if (!given) throw Error(Code::invalid_argument, why);
  if (given->scheme != (has_ca ? Scheme::kHttp : Scheme::kHttps)) return *given;
  why = has_ca ? "http:// means no TLS, but a CA is given: write https://" + given->address
               : "https:// needs the cell's CA certificate: set cacert or HOLDFAST_CACERT";
  throw Error(Code::invalid_argument, fmt::format("endpoint '{}': {}", endpoint, why));
}

std::string cell_item(base::CellId cell) {
  return fmt::format("cell:{:016x}", cell.value);
}

rpc::Endpoints parse_endpoints(const Location& found, const CellOptions& options) {
  rpc::Endpoints parsed;
  std::vector<std::string> cell_items;
  for (const std::string& list : found.endpoints) {
    const std::vector<std::string> endpoints = client::split_endpoints(list);
    if (endpoints.empty()) {
      throw Error(Code::invalid_argument, "an endpoint is empty: write HOST:PORT or unix:PATH");
    }
    for (const std::string& endpoint : endpoints) {
      const client::GivenEndpoint given = checked_endpoint(endpoint, !found.tls.cacert.empty());
      if (given.cell) {
        parsed.cell = given.cell;
        cell_items.push_back(cell_item(*given.cell));
      } else {
        parsed.addresses.push_back(given.address);
      }
      if (client::looks_like_cell_id(endpoint)) {
        warn(options, fmt::format("the endpoint {0} looks like a cell ID, but is used as a host "
                                  "name: to pin the cell, write cell:{0}",
                                  endpoint));
      }
    }
  }
  if (!parsed.cell) return parsed;
  const std::string list = fmt::format("{}", fmt::join(cell_items, " and "));
  if (std::ranges::count(cell_items, cell_items.front()) != std::ssize(cell_items)) {
    throw Error(Code::invalid_argument, "the endpoints name two cells, " + list + ": keep one");
  }
  if (parsed.addresses.empty()) {
    throw Error(Code::invalid_argument,
                "the endpoints contain no address, only " + list + ": add HOST:PORT");
  }
  return parsed;
}

// A3: a client's identity is its unix user on a socket, but its certificate's name on TCP. A lease
// belongs to one identity, so a failover must not switch between them. A client with a certificate
// and a TCP endpoint therefore drops its socket endpoints.
void keep_one_name(std::vector<std::string>& addresses, const TlsOptions& tls) {
  const auto is_socket = [](const std::string& each) { return each.starts_with("unix:"); };
  if (tls.cert.empty() || std::ranges::all_of(addresses, is_socket)) return;
  std::erase_if(addresses, is_socket);
}

}  // namespace

void set_warning_handler(CellOptions& options, std::function<void(const std::string&)> handler) {
  options.spare.more = std::make_shared<CellCallbacks>(CellCallbacks{std::move(handler)});
}

std::optional<LogLevel> client::stderr_log_level(const CellOptions& options) {
  const std::string value = variable("HOLDFAST_LOG");
  if (strcasecmp(value.c_str(), "debug") == 0) return LogLevel::debug;
  if (strcasecmp(value.c_str(), "info") == 0) return LogLevel::info;
  if (strcasecmp(value.c_str(), "warning") == 0) return LogLevel::warning;
  if (!value.empty()) {
    warn(options, fmt::format("HOLDFAST_LOG={:?} is ignored: write warning, info or debug", value));
  }
  return std::nullopt;
}

std::string local_endpoint() {
  const std::string path = living_socket();
  return "unix:" + (path.empty() ? kMachineSocket : path);
}

Location locate(const CellOptions& options) {
  Location found{options.endpoints, options.tls, "the caller"};
  found.key_may_be_readable =
      options.key_may_be_readable || variable_is_true("HOLDFAST_KEY_MAY_BE_READABLE");
  const std::string listed = variable("HOLDFAST_ENDPOINTS");
  if (found.endpoints.empty() && !listed.empty() && client::split_endpoints(listed).empty()) {
    throw client::bad_setup("HOLDFAST_ENDPOINTS contains no address: write HOST:PORT or unix:PATH");
  }
  complete(found,
           {client::split_endpoints(listed),
            {variable("HOLDFAST_CACERT"), variable("HOLDFAST_CERT"), variable("HOLDFAST_KEY")},
            "HOLDFAST_ENDPOINTS"});
  // Read the files only while no endpoints are known: a file's credentials are for its own cell.
  const bool is_named = !found.endpoints.empty();
  for (const std::string& path : client_files()) {
    if (found.endpoints.empty()) complete(found, read_client_file(path));
  }
  rpc::Endpoints parsed;
  try {
    parsed = parse_endpoints(found, options);
  } catch (const Error& wrong) {
    if (is_named) throw;
    throw client::bad_setup(fmt::format("{}: {}", found.source, wrong.what()));
  }
  keep_one_name(parsed.addresses, found.tls);
  if (parsed.addresses.empty()) {
    const std::string path = living_socket();
    parsed.addresses = {path.empty() ? kDefaultEndpoint : "unix:" + path};
    found.source = path.empty() ? "the default" : "this machine's socket";
  }
  // Programs pass this list on to other clients, so it must include the pinned cell ID.
  found.endpoints = parsed.addresses;
  if (parsed.cell) found.endpoints.push_back(cell_item(*parsed.cell));
  found.spare.more = std::make_shared<rpc::Endpoints>(std::move(parsed));
  return found;
}

}  // namespace holdfast
