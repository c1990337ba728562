#include "daemon/config/own_address.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>

#include "rpc/address.h"

namespace holdfast::daemon {
namespace {

using rpc::Address;

// A name may stand for any address.
bool is_number(const Address& address) {
  std::array<unsigned char, sizeof(in6_addr)> ignored;
  return inet_pton(AF_INET, address.host.c_str(), ignored.data()) == 1 ||
         inet_pton(AF_INET6, address.host.c_str(), ignored.data()) == 1;
}

bool is_loopback(const Address& address) {
  return address.host.starts_with("127.") || address.host == "::1";
}

bool may_be(const Address& listens, const Address& told) {
  const bool is_wildcard = listens.host == "0.0.0.0" || listens.host == "::";
  return is_wildcard || !is_number(listens) || listens == told;
}

}  // namespace

std::string own_address(const Config& config) {
  std::string why;
  const auto told = rpc::parse_address(config.advertise, why);
  const bool is_listed = std::ranges::any_of(config.cluster, [&](const base::Member& member) {
    return member.id == config.id && member.address == config.advertise;
  });
  if (!told || !is_listed || !is_number(*told)) return config.advertise;
  std::string elsewhere;
  for (const Address& listens : config.listen) {
    if (listens.kind != Address::Kind::kTcp) continue;
    if (may_be(listens, *told)) return config.advertise;
    const bool is_reachable = !is_loopback(listens) || is_loopback(*told);
    if (elsewhere.empty() && is_reachable) elsewhere = listens.text();
  }
  return elsewhere.empty() ? config.advertise : elsewhere;
}

}  // namespace holdfast::daemon
