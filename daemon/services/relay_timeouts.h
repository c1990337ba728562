// G11: adjusts the TCP timeouts of the relay connections that carry HTTP requests.
//
// All retries of an HTTP client use the same relay connection, so TCP must close it if a firewall
// silently drops its packets. But if the member is only distant or paused, reconnecting would waste
// time. So the timeout is kept longer than the age of the last peer query that the member responded
// to. A follower has a connection for each identity, so those to one member share a timer.
#pragma once

#include <map>
#include <memory>

#include "lockcore/base/ids.h"

namespace holdfast::daemon {

class NodeAccess;

class RelayTimeouts {
 public:
  // Adjusts the socket's timeout until the result is destroyed, which must happen before the socket
  // is closed. The result may outlive this object and the node.
  std::shared_ptr<void> manage(NodeAccess& access, base::NodeId member, int fd);

 private:
  class MemberSockets;

  std::map<base::NodeId, std::weak_ptr<MemberSockets>> members_;
};

}  // namespace holdfast::daemon
