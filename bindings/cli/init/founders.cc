#include "bindings/cli/init/founders.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <map>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"

namespace holdfast::cli {
namespace {

constexpr uint16_t kNodePort = 7420, kMetricsPort = 7430;
constexpr size_t kLongestLabel = 63, kLongestNodeName = 64;
// DNS allows 253 bytes, but the host name is also used in file names.
constexpr size_t kLongestFounder = 230;

bool is_ip_address(const std::string& host) {
  in6_addr ignored{};
  return inet_pton(AF_INET, host.c_str(), &ignored) == 1 ||
         inet_pton(AF_INET6, host.c_str(), &ignored) == 1;
}

bool is_dns_label(std::string_view label) {
  const auto fits = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; };
  return !label.empty() && label.size() <= kLongestLabel && !label.starts_with('-') &&
         !label.ends_with('-') && std::ranges::all_of(label, fits);
}

bool is_dns_name(std::string_view host) {
  for (size_t dot = host.find('.'); dot != host.npos; dot = host.find('.')) {
    if (!is_dns_label(host.substr(0, dot))) return false;
    host.remove_prefix(dot + 1);
  }
  // Reject an all-digit last label: 10.0.0.256 is a mistyped address, not a name.
  return is_dns_label(host) && host.find_first_not_of("0123456789") != host.npos;
}

rpc::Address parse_founder(const std::string& typed) {
  const auto refusal = [&typed](const std::string& why) {
    return UsageError(fmt::format("HOST: '{}' {}", typed, why));
  };
  if (typed.find_first_of(",;= ") != typed.npos) {
    throw refusal("is not one host: pass each host as a separate argument, without a node ID");
  }
  std::string why;
  const auto address =
      rpc::parse_address(is_ip_address(typed) ? "[" + typed + "]" : typed, why, kNodePort);
  if (!address || address->kind != rpc::Address::Kind::kTcp || address->port == 0) {
    throw refusal("is not HOST, HOST:PORT or [IPV6]:PORT, with a port from 1 to 65535");
  }
  const std::string& host = address->host;
  if (host.size() > kLongestFounder) {
    throw refusal(fmt::format("has more than {} bytes", kLongestFounder));
  }
  if (host.ends_with('.'))
    throw refusal("ends with a dot, which is not allowed in a certificate's host name");
  // Reject forms like 0x7f.0x1, which a resolver reads as an address but a certificate as a name.
  if (!is_ip_address(host) && (!is_dns_name(host) || rpc::numeric(*address))) {
    throw refusal("is neither a DNS name nor an IP address");
  }
  if (rpc::reach_of(*address) == rpc::Reach::kNobody) {
    throw refusal(
        "is not an address to connect to: use the address at which other machines reach that host");
  }
  return *address;
}

std::string canonical_host(std::string host) {
  for (char& c : host) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  const auto number = rpc::numeric({.host = host == "localhost" ? "127.0.0.1" : host});
  return number ? number->text() : host;
}

std::string tls_settings(const std::string& stem) {
  std::string escaped;
  for (const char c : stem) {
    if (c == '"' || c == '\\') escaped += '\\';
    escaped += c;
  }
  return fmt::format(
      "# Relative paths begin at this file's directory.\n"
      "cacert = \"ca.crt\"\ncert = \"{0}.crt\"\nkey = \"{0}.key\"\n",
      escaped);
}

std::string listen_settings(const rpc::Address& own) {
  // On its own machine, a host name may resolve to a loopback address, such as Debian's 127.0.1.1.
  rpc::Address listens = own;
  if (!is_ip_address(own.host) && !is_on_loopback(own)) listens.host = "::";
  rpc::Address metrics = listens;
  metrics.port = own.port == kMetricsPort ? kMetricsPort + 1 : kMetricsPort;
  // With net.ipv6.bindv6only, [::] doesn't accept IPv4 connections.
  const std::string v4 = listens.host == "::" ? fmt::format("\"0.0.0.0:{}\", ", own.port) : "";
  return fmt::format(
      "listen = [{}\"{}\"]\n"
      "# Metrics and health checks, without TLS, for everybody who reaches this port.\n"
      "http = \"{}\"\n",
      v4, listens.text(), metrics.text());
}

}  // namespace

Founders parse_founders(const std::vector<std::string>& typed) {
  Founders founders;
  std::map<std::string, std::string> seen;
  for (const std::string& each : typed) {
    founders.push_back(parse_founder(each));
    const auto [first, is_new] = seen.emplace(canonical_host(founders.back().host), each);
    if (is_new) continue;
    throw UsageError(
        fmt::format("HOST: '{}' and '{}' name the same host twice, and each node needs its own. "
                    "For a trial on one machine, give 127.0.0.1 127.0.0.2 127.0.0.3",
                    first->second, each));
  }
  if (const size_t size = founders.size(); size != 1 && size != 3 && size != 5) {
    throw UsageError(fmt::format("HOST: a new cell must have 1, 3 or 5 nodes, not {}", size));
  }
  return founders;
}

bool is_on_loopback(const rpc::Address& founder) {
  return rpc::reach_of(founder) == rpc::Reach::kOwnMachine;
}

std::string node_settings(const Founders& founders, size_t index, const std::string& stem) {
  std::vector<std::string> members;
  for (const rpc::Address& founder : founders) {
    members.push_back(fmt::format("{}={}", members.size() + 1, founder.text()));
  }
  const rpc::Address& own = founders[index];
  return fmt::format(
      "# Written by lockctl init; see holdfastd.toml(5).\n"
      "id = {}\nname = \"{}\"\ncluster = \"{}\"\n{}\ntls = \"required\"\n{}",
      index + 1, own.host.substr(0, kLongestNodeName), fmt::join(members, ","),
      listen_settings(own), tls_settings(stem));
}

std::string client_settings(const Founders& founders, const std::string& stem) {
  std::vector<std::string> endpoints;
  for (const rpc::Address& founder : founders) endpoints.push_back(founder.text());
  return fmt::format(
      "# Clients read this file in ~/.config/holdfast or /etc/holdfast.\n"
      "endpoints = [\"{}\"]\n{}",
      fmt::join(endpoints, "\", \""), tls_settings(stem));
}

}  // namespace holdfast::cli
