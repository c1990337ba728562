// Determines the user and group names of the process at the other end of a unix socket (A2).
//
// The kernel provides numeric IDs. Their names are cached, and are looked up on a separate thread
// because the user database may be a slow LDAP server.
#pragma once

#include <kj/async.h>
#include <sys/types.h>

#include <compare>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "lockcore/base/time.h"
#include "rpc/loop/uv_event_port.h"
#include "rpc/proof.h"

namespace holdfast::daemon {

class UnixNames {
 public:
  explicit UnixNames(rpc::UvEventPort& port);
  ~UnixNames();
  KJ_DISALLOW_COPY(UnixNames);

  kj::Promise<rpc::Proof> prove(int socket);

 private:
  struct Ids {
    uid_t user = 0;
    std::vector<gid_t> groups;
    auto operator<=>(const Ids&) const = default;
  };
  struct Known {
    std::optional<base::Principal> principal;  // the result of the last successful lookup
    base::Instant at;
    bool is_asked = false;
    std::vector<kj::Own<kj::PromiseFulfiller<void>>> waiting;
  };
  struct Liveness;

  std::optional<Ids> ids_of(int socket) const;
  void look_up(const Ids& ids);
  void finish(const Ids& ids, const std::optional<base::Principal>& found);
  rpc::Proof proof_of(const Ids& ids) const;

  rpc::UvEventPort& port_;
  // The IDs that the kernel reports for users and groups that are unmapped in this user namespace.
  const uid_t overflow_user_;
  const gid_t overflow_group_;
  const std::shared_ptr<Liveness> liveness_;  // shared with the threads
  std::map<Ids, Known> known_;
  size_t lookups_ = 0;  // in progress
};

}  // namespace holdfast::daemon
