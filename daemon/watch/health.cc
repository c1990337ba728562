#include "daemon/watch/health.h"

#include <string>

#include <fmt/format.h>

namespace holdfast::daemon {

// A loop that doesn't turn answers nobody, which is what a probe notices.
HttpAnswer answer_livez(const HttpRequest& request) {
  return {200, request.verbose ? "loop: ok\n" : "ok\n"};
}

HttpAnswer answer_readyz(const HttpRequest& request, const std::vector<Verdict>& found) {
  const bool is_for_clients = request.purpose.has_value();
  if (is_for_clients && *request.purpose != "clients") {
    return {400, "the parameter `for` must be clients\n"};
  }
  HttpAnswer answer{200, {}};
  for (const std::string_view check : kReadyChecks) {
    if (is_for_clients && check != kReadyChecks.front()) break;
    const std::string name = request.verbose ? fmt::format("{}: ", check) : "";
    bool passes = true;
    for (const Verdict& verdict : found) {
      if (is_for_clients ? !verdict.kind->stops_clients : verdict.kind->fails != check) continue;
      passes = false;
      answer.status = 503;
      answer.body += name + verdict.finding.message + "\n";
    }
    if (passes && request.verbose) answer.body += name + "ok\n";
  }
  if (answer.body.empty()) answer.body = "ok\n";
  return answer;
}

}  // namespace holdfast::daemon
