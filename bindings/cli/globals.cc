#include "bindings/cli/globals.h"

#include <CLI/App.hpp>
#include <cstdlib>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "lockcore/base/version.h"
#include "rpc/address.h"

namespace holdfast::cli {
namespace {

std::vector<std::string> split_commas(const std::string& text) {
  std::vector<std::string> out = rpc::split_list(text);
  std::erase(out, "");
  return out;
}

bool means_json(const std::string& typed) {
  if (!typed.empty()) return typed == "json";
  const char* environment = getenv("HOLDFAST_OUTPUT");
  const std::string form = environment != nullptr ? environment : "";
  if (!form.empty() && form != "table" && form != "json") {
    throw UsageError("HOLDFAST_OUTPUT: '" + printable(form) + "' is not one of table, json");
  }
  return form == "json";
}

}  // namespace

void GlobalFlags::add_to(CLI::App& app) {
  add_text(&app, "--endpoints", endpoints_,
           "HOST[:PORT], URL or unix:PATH, separated by commas; cell:ID "
           "rejects nodes of other cells (env HOLDFAST_ENDPOINTS; default: "
           "client.toml, the local socket, 127.0.0.1:7420)")
      .type_name("LIST");
  add_flag(&app, "--local", globals_.local,
           "Use this machine's unix socket, ignoring configured endpoints")
      .excludes("--endpoints");
  add_text(&app, "--cacert", globals_.cacert,
           "The cell's CA certificate; enables TLS (env HOLDFAST_CACERT)")
      .type_name("FILE");
  add_text(&app, "--cert", globals_.cert, "The client certificate (env HOLDFAST_CERT)")
      .type_name("FILE");
  add_text(&app, "--key", globals_.key, "The client's private key (env HOLDFAST_KEY)")
      .type_name("FILE");
  add_flag(&app, "--key-may-be-readable", globals_.key_may_be_readable,
           "Use the key even if its file is world-readable (env HOLDFAST_KEY_MAY_BE_READABLE)");
  add_duration(&app, "--timeout", timeout_,
               "Timeout of each request (default 5s); -w limits the wait for a lock");
  add_choice(&app, "-o,--output", output_, {"table", "json"},
             "Output format (env HOLDFAST_OUTPUT; default table)");
  app.add_flag("-q,--quiet", globals_.quiet,
               "Don't print progress notes, or report that a lock was not acquired");
  app.add_flag("-v,--verbose", globals_.verbose,
               "Print progress details; with status, show all columns");
  app.add_flag("--no-pager", globals_.no_pager, "Don't show long lists in $PAGER");
  add_choice(&app, "--color", color_, {"auto", "always", "never"},
             "Whether to highlight headings (auto: on a terminal)");
  app.set_version_flag("--version", base::version_line("lockctl"), "Print the version");
}

Globals GlobalFlags::settle() const {
  Globals out = globals_;
  out.endpoints = split_commas(endpoints_.value_or(""));
  if (endpoints_ && out.endpoints.empty()) {
    throw UsageError("--endpoints: '" + printable(*endpoints_) +
                     "' names no address; write HOST:PORT or unix:PATH");
  }
  if (out.local) out.endpoints = {local_endpoint()};
  if (timeout_) out.timeout = *timeout_;
  out.timeout_was_typed = timeout_.has_value();
  if (out.timeout.count() == 0) {
    throw UsageError(
        "--timeout must be above 0: it limits each request. -n and -w limit the wait for a lock");
  }
  out.json = means_json(output_);
  out.color = color_ == "always"  ? ColorWhen::always
              : color_ == "never" ? ColorWhen::never
                                  : ColorWhen::automatic;
  return out;
}

}  // namespace holdfast::cli
