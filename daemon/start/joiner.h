// Joining a living cell (--join): asks its leader, again and again, to take this empty node in as a
// learner, until that answers with the cell's record.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lockcore/base/config.h"
#include "rpc/address.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

class Gate;

class Joiner {
 public:
  struct Self {
    base::NodeId id;
    base::Incarnation incarnation;
    std::string address;
    base::FeatureLevel level;
    // A cell that gave way in its directory gave out revisions through here: so that no token comes
    // twice, it joins no cell that isn't beyond.
    base::Revision given_out;
  };
  // `joined` is called once, from a KJ event.
  Joiner(rpc::UvEventPort& port, Gate& gate, Self self, std::vector<rpc::Address> cell,
         std::function<void(const base::Config&)> joined);
  ~Joiner();

  // The cell, when it last responded, already had a member with this node's ID.
  bool is_id_in_use() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace holdfast::daemon
