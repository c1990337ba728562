#include "rpc/address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstring>

#include "rpc/typed_text.h"

namespace holdfast::rpc {

namespace {

constexpr std::string_view kUnixPrefix = "unix:";

std::optional<uint16_t> parse_port(std::string_view text) {
  uint16_t port = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), port);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return port;
}

// What to write instead of an address in the manner of other programs; empty: it is none of those.
std::string advice_for_shape(std::string_view text) {
  if (const size_t scheme = text.find("://"); scheme != text.npos) {
    const std::string_view rest = text.substr(scheme + 3);
    return "write HOST:PORT without a scheme, such as " +
           std::string(rest.substr(0, rest.find('/')));
  }
  if (text.find_first_of("\"'") != text.npos) return "write HOST:PORT without quotes";
  if (text.find_first_of("; \t\r\n") != text.npos) {
    return "write HOST:PORT, and separate several addresses with commas";
  }
  return {};
}

}  // namespace

std::string Address::text() const {
  if (kind == Kind::kUnix) return std::string(kUnixPrefix) + host;
  const bool v6 = host.find(':') != std::string::npos;
  return (v6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

std::optional<Address> parse_address(std::string_view text, std::string& why,
                                     uint16_t default_port) {
  text = strip_space(text);
  const auto refuse = [&](std::string_view reason) {
    why = "\"" + std::string(text) + "\" is not an address: " + std::string(reason);
    return std::nullopt;
  };
  if (text.substr(0, kUnixPrefix.size()) == kUnixPrefix) {
    const auto path = text.substr(kUnixPrefix.size());
    if (path.empty() || path.find('\0') != path.npos) return refuse("the path is missing");
    if (path.size() >= sizeof sockaddr_un::sun_path) {
      return refuse(
          "the path is too long for a socket: use a path of at most 107 "
          "bytes, such as unix:/tmp/holdfast.sock, or HOST:PORT");
    }
    return Address{Address::Kind::kUnix, std::string(path), 0};
  }
  if (const std::string advice = advice_for_shape(text); !advice.empty()) return refuse(advice);
  constexpr std::string_view kShape = "it should be HOST:PORT, [IPV6]:PORT or unix:PATH";
  std::string_view host = text;
  std::string_view rest;  // ":PORT", or empty
  if (!text.empty() && text.front() == '[') {
    const auto close = text.find(']');
    if (close == text.npos) return refuse(kShape);
    host = text.substr(1, close - 1);
    rest = text.substr(close + 1);
  } else if (const auto colon = text.rfind(':'); colon != text.npos) {
    if (text.find(':') != colon) return refuse("an IPv6 address goes in brackets");
    host = text.substr(0, colon);
    rest = text.substr(colon);
  }
  constexpr size_t kLongestHost = 255;  // a DNS name's
  if (host.empty() || host.size() > kLongestHost) return refuse(kShape);
  for (const char c : host) {
    if (c <= ' ' || c == '/' || c == '\x7f') return refuse(kShape);
  }
  uint16_t port = default_port;
  if (!rest.empty()) {
    const auto parsed = rest.front() == ':' ? parse_port(rest.substr(1)) : std::nullopt;
    if (!parsed) return refuse("the port is a number from 0 to 65535");
    port = *parsed;
  } else if (default_port == 0) {
    return refuse("the port is missing");
  }
  return Address{Address::Kind::kTcp, std::string(host), port};
}

std::string SocketAddress::text() const {
  if (family() == AF_UNIX) {
    return std::string(kUnixPrefix) + reinterpret_cast<const sockaddr_un&>(storage).sun_path;
  }
  char host[INET6_ADDRSTRLEN] = "?";
  uint16_t port = 0;
  if (family() == AF_INET) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(storage);
    inet_ntop(AF_INET, &v4.sin_addr, host, sizeof host);
    port = ntohs(v4.sin_port);
  } else if (family() == AF_INET6) {
    const auto& v6 = reinterpret_cast<const sockaddr_in6&>(storage);
    inet_ntop(AF_INET6, &v6.sin6_addr, host, sizeof host);
    port = ntohs(v6.sin6_port);
  }
  return Address{Address::Kind::kTcp, host, port}.text();
}

std::optional<SocketAddress> numeric(const Address& address) {
  SocketAddress out;
  if (address.kind == Address::Kind::kUnix) {
    auto& to = reinterpret_cast<sockaddr_un&>(out.storage);
    to.sun_family = AF_UNIX;
    const size_t size =
        address.host.copy(to.sun_path, sizeof to.sun_path - 1);  // it fits, if parsed
    out.length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + size + 1);
    return out;
  }
  const addrinfo hints{.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
  addrinfo* found = nullptr;
  const std::string port = std::to_string(address.port);
  if (getaddrinfo(address.host.c_str(), port.c_str(), &hints, &found) != 0) return std::nullopt;
  std::memcpy(&out.storage, found->ai_addr, found->ai_addrlen);
  out.length = found->ai_addrlen;
  freeaddrinfo(found);
  return out;
}

Reach reach_of(const SocketAddress& address) {
  if (address.family() == AF_UNIX) return Reach::kOwnMachine;
  if (address.family() == AF_INET) {
    const uint32_t v4 =
        ntohl(reinterpret_cast<const sockaddr_in&>(address.storage).sin_addr.s_addr);
    if (v4 == INADDR_ANY) return Reach::kNobody;
    return v4 >> 24 == IN_LOOPBACKNET ? Reach::kOwnMachine : Reach::kAnybody;
  }
  const in6_addr& v6 = reinterpret_cast<const sockaddr_in6&>(address.storage).sin6_addr;
  if (IN6_IS_ADDR_UNSPECIFIED(&v6)) return Reach::kNobody;
  return IN6_IS_ADDR_LOOPBACK(&v6) ? Reach::kOwnMachine : Reach::kAnybody;
}

Reach reach_of(const Address& address) {
  if (address.host == "localhost") return Reach::kOwnMachine;
  const auto number = numeric(address);
  return number ? reach_of(*number) : Reach::kAnybody;
}

bool is_elsewhere(const Address& address) {
  char own_name[256] = "";
  gethostname(own_name, sizeof own_name - 1);
  return reach_of(address) == Reach::kAnybody && address.host != own_name;
}

std::optional<Address> parse_reachable(std::string_view text, std::string& why) {
  auto address = parse_address(text, why);
  if (!address) return std::nullopt;
  const bool is_tcp = address->kind == Address::Kind::kTcp;
  if (is_tcp && reach_of(*address) != Reach::kNobody && address->port != 0) return address;
  why = "nobody can dial '" + std::string(text) +
        "' from another machine: use a HOST:PORT at which others can reach the node";
  return std::nullopt;
}

std::vector<std::string> split_list(std::string_view list) {
  std::vector<std::string> items;
  for (size_t begin = 0; begin <= list.size();) {
    const size_t end = std::min(list.find(',', begin), list.size());
    items.emplace_back(strip_space(list.substr(begin, end - begin)));
    begin = end + 1;
  }
  return items;
}

}  // namespace holdfast::rpc
