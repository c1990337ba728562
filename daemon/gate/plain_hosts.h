// The hosts that still connect without TLS. An operator checks this list before requiring TLS.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "lockcore/base/time.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {

class PlainHosts {
 public:
  struct Host {
    std::vector<std::weak_ptr<const rpc::ConnectionHandle>> open;  // as of the last prune()
    base::Instant seen;
  };

  void add(const std::string& name, const std::shared_ptr<const rpc::ConnectionHandle>& connection,
           base::Instant now) {
    if (hosts_.size() >= kMaxHosts && !hosts_.contains(name)) {
      hosts_.erase(
          std::ranges::min_element(hosts_, {}, [](const auto& each) { return each.second.seen; }));
    }
    hosts_[name].open.push_back(connection);
    hosts_[name].seen = now;
  }

  // Removes closed connections and old hosts. Every new client's status call runs this, so scans
  // are spaced out as connections grow in number. Otherwise N clients would cost O(N^2) time.
  const std::map<std::string, Host>& prune(base::Instant now) {
    if (now < next_walk_) return hosts_;
    next_walk_ = now;
    for (auto& [name, host] : hosts_) {
      std::erase_if(host.open, [](const auto& weak) {
        const auto connection = weak.lock();
        return connection == nullptr || !connection->open();
      });
      if (!host.open.empty()) host.seen = now;
      next_walk_ = next_walk_ + kPausePerConnection * std::ssize(host.open);
    }
    std::erase_if(hosts_, [now](const auto& each) { return now - each.second.seen > kKeptFor; });
    return hosts_;
  }

 private:
  static constexpr size_t kMaxHosts = 64;
  static constexpr base::Duration kPausePerConnection{10'000};  // ns
  // Longer than a day, so that hosts with a nightly job are listed too.
  static constexpr auto kKeptFor = base::Duration::from_ms(int64_t{25} * 3600 * 1000);

  std::map<std::string, Host> hosts_;
  base::Instant next_walk_;
};

}  // namespace holdfast::daemon
