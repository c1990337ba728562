// Where a node listens or is reached: HOST:PORT, [IPV6]:PORT or unix:PATH.
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::rpc {

struct Address {
  enum class Kind { kTcp, kUnix } kind = Kind::kTcp;
  std::string host;  // without brackets; or the path
  uint16_t port = 0;

  // As it was written, in canonical form.
  std::string text() const;
  bool operator==(const Address&) const = default;
};

// nullopt: not an address; `why` says what is wrong. `default_port` 0: a port must be given.
std::optional<Address> parse_address(std::string_view text, std::string& why,
                                     uint16_t default_port = 0);

// A socket address as the kernel takes it.
struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t length = 0;

  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  int family() const { return storage.ss_family; }
  std::string text() const;  // "127.0.0.1:7421", "[::1]:7421", "unix:/run/x.sock"
};

// Of a host that is a number, or of a path. nullopt: it is a name (resolver.h).
std::optional<SocketAddress> numeric(const Address& address);

enum class Reach : uint8_t {
  kAnybody,  // or a name, of which only a resolver knows more
  kOwnMachine,
  kNobody,  // 0.0.0.0 and ::, on which one can listen but which nobody can dial
};
Reach reach_of(const SocketAddress& address);
Reach reach_of(const Address& address);
// It isn't this machine's, for all that can be told without a resolver.
bool is_elsewhere(const Address& address);

// As parse_address(), for an address that other machines are to dial.
std::optional<Address> parse_reachable(std::string_view text, std::string& why);

// The items between commas, without white space and line ends around them. Some may be empty.
std::vector<std::string> split_list(std::string_view list);

}  // namespace holdfast::rpc
