#include "daemon/http/guard.h"

#include <arpa/inet.h>

#include <algorithm>

#include "daemon/http/outcome.h"
#include "rpc/address.h"

namespace holdfast::daemon::http {
namespace {

std::string in_lower_case(std::string text) {
  for (char& letter : text) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return text;
}

std::string canonical_host(const std::string& name) {
  return in_lower_case(name.substr(0, name.size() - (name.ends_with('.') ? 1 : 0)));
}

bool is_ip_address(const std::string& host) {
  in6_addr address{};
  if (!host.starts_with('[')) return inet_pton(AF_INET, host.c_str(), &address) == 1;
  const std::string inside = host.substr(1, host.find_first_of("%]") - 1);
  return host.ends_with(']') && inet_pton(AF_INET6, inside.c_str(), &address) == 1;
}

}  // namespace

std::optional<Answer> refuse_host(const Request& request, const std::vector<base::Member>& members,
                                  const std::vector<std::string>& listed) {
  if (!request.host) return std::nullopt;  // not a browser: browsers always send Host
  std::string host = *request.host;
  const size_t colon = host.find_last_not_of("0123456789");
  if (colon != host.npos && host[colon] == ':') host.resize(colon);
  if (host.find('.') == host.npos || is_ip_address(host)) return std::nullopt;
  host = canonical_host(host);
  for (const std::string& name : listed) {
    if (canonical_host(name) == host) return std::nullopt;
  }
  for (const base::Member& member : members) {
    std::string why;
    const auto address = rpc::parse_address(member.address, why);
    if (address && canonical_host(address->host) == host) return std::nullopt;
  }
  return error_answer(
      421, "unknownHost",
      "this node doesn't accept the Host header \"" + host +
          "\": use an IP address, or add the name to the node's http-hosts setting");
}

std::optional<Answer> refuse_origin(const Request& request) {
  if (!request.has_origin || request.method == "GET" || request.method == "HEAD") {
    return std::nullopt;
  }
  return error_answer(403, "permissionDenied",
                      "requests from a web page may not modify the cell: send the "
                      "request without an Origin header");
}

std::optional<Answer> refuse_type(const Request& request) {
  const std::string& type = request.content_type;
  if (request.method != "POST" ||
      in_lower_case(type.substr(0, type.find_first_of("; \t"))) == "application/json") {
    return std::nullopt;
  }
  return error_answer(415, "unsupportedType",
                      "a POST needs the header Content-Type: application/json");
}

}  // namespace holdfast::daemon::http
