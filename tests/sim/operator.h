// The operator: makes nodes join, promotes and removes them, moves the leader, as lockctl and a
// joining daemon do it, from what the cell tells alone.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "tests/sim/cluster.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class Operator {
 public:
  Operator(World& world, Cluster& cluster)
      : world_(world), cluster_(cluster), random_(world.stream("operator")) {}

  // Asks again until it is so, or until `until_ms`: an act that is refused may be allowed later.
  void add(base::NodeId node, int64_t until_ms);  // as a learner, and then as a voter
  void remove(base::NodeId node, int64_t until_ms);
  void move(base::NodeId node, int64_t until_ms);  // another address
  // Adds the node at its drill_address(), or moves it there.
  void misplace(base::NodeId node, int64_t until_ms);
  void raise(int64_t until_ms);    // the feature level
  void transfer(base::NodeId to);  // 0: to anybody; once
  void stop() { stopped_ = true; }
  // Once nothing is wrong any more, the last things that it wants: that all vote who have come,
  // that the leader hands over, and that whoever leads then leaves. Says what isn't done yet.
  std::optional<std::string> unsettled();

 private:
  struct Act {
    enum class Kind : uint8_t { kAdd, kRemove, kMove, kMisplace, kRaise } kind;
    base::NodeId node;
    int64_t until_ms;
    bool done = false;
  };
  void ask(node::AdminRequest request, std::function<void(const CallResult&)> done);
  void check_done(const node::AdminRequest& request, const node::AdminReply& reply);
  bool is_so(const node::AdminRequest& request) const;  // what this one is to bring about
  void step(const std::shared_ptr<Act>& act);
  std::optional<node::AdminRequest> next_request(const Act& act);
  static node::AddMember joining(const Machine& machine, const std::string& address);
  void on_answer(const std::shared_ptr<Act>& act, const node::AdminReply& reply);
  bool is_refused(const node::AdminReply& reply);
  void let_in(base::NodeId joining, const base::Config& config);
  struct Wish {
    node::AdminRequest request;
    std::string undone;  // what is wrong as long as it isn't so
    base::NodeId joins;  // whom the answer lets in; 0: nobody
  };
  std::optional<Wish> next_wish();
  base::NodeId draw_heir(base::NodeId leader);
  bool may_leave(base::NodeId leader);
  // One voter is down for a while: the leader must find out itself who else can take over.
  void maintain(base::NodeId down, base::NodeId leader);
  void hand_over_from(base::NodeId leader, Machine& down, int64_t until);
  // Whom to ask: the leader, as somebody who asked around would know it; now and then another one.
  uint32_t whom();

  World& world_;
  Cluster& cluster_;
  base::Random random_;
  uint64_t moves_ = 0;
  bool stopped_ = false;
  std::optional<base::NodeId> heir_, leaver_;  // drawn in the end; 0: nobody
  bool handed_over_ = false;
  base::NodeId maintained_;  // is down meanwhile; 0: nobody
  int64_t ask_again_at_ = 0;
  std::string refusal_;  // the last one
};

}  // namespace holdfast::sim
