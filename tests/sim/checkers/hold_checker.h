// Oracle: what the library tells those who acquire and release is true, then and ever after.
//
// "Granted" is this acquire's own grant, by the chosen commands; of one acquire there is one grant
// at most. After a sure "no" (not acquired, cancelled, refused) it neither holds nor waits, and
// never will. After "released" nobody holds with that token, and no admin had taken it away before.
// What was lost isn't given back: the lease expires, and its lock-delay shields the last writes.
// Acquires are told apart by their reasons, which travel in the commands.
//
// With the model checker this makes linearizable histories of what callers are told: an answer is
// that of its command's place in the log, and a command is chosen after its call began and before
// its answer is told. So an operation that ended before another one began has the earlier slot:
// the order of the log is the order of real time, and nothing remains to be searched for.
#pragma once

#include <map>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "tests/sim/checkers/belief_checker.h"
#include "tests/sim/checkers/model_checker.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class HoldChecker final : public ModelChecker::Listener {
 public:
  // One acquire of one caller; its reason is its number.
  using Acquire = uint64_t;

  HoldChecker(World& world, ModelChecker& model, BeliefChecker& beliefs)
      : world_(world), model_(model), beliefs_(beliefs) {
    model.set_listener(this);
  }

  Acquire begin(const std::string& lock);
  // -- what its caller is told --------------------------------------------------------------------
  void on_granted(Acquire acquire, const std::vector<base::Token>& tokens);
  void on_refused(Acquire acquire);
  // It is refused because it would wait for itself: then its caller held something that it knew of.
  void on_deadlock(Acquire acquire);
  void on_released(Acquire acquire, const std::string& lock, base::Token token);
  // Its caller's lease was lost, not given back.
  void on_lost(base::LeaseId lease) { lost_.insert(lease); }
  // An admin was told that the hold is gone. So every later renewal can find that out.
  void on_force_told(base::Token token) { force_told_at_.emplace(token, world_.now()); }
  bool was_forced_before(base::Token token, int64_t true_ns) const {
    const auto told = force_told_at_.find(token);
    return told != force_told_at_.end() && told->second < true_ns;
  }
  // A hold of its caller's has another mode, and this token.
  void on_converted(base::Token token) { told_.insert(token); }
  // The name of one transaction: what it writes first begins with that. It is carried out once at
  // most, also if its client is forgotten meanwhile and comes back with another id. So is an open
  // with that reason.
  std::string begin_transaction() { return "once/" + std::to_string(++last_) + " "; }

  // As of the last chosen slot.
  bool is_held(const std::string& lock, base::Token token) const {
    return model_.model().is_held(lock, token);
  }
  // As of the last chosen slot; 0: nobody holds it.
  base::Token newest_token(const std::string& lock) const {
    return model_.model().newest_token(lock);
  }

  void on_command(const locks::Command& command) override;
  void on_outcome(const base::AnswerKey& key, const std::string& outcome) override;

 private:
  struct Fate {
    std::string lock;
    bool refused = false;
    bool holds_known = false;  // when it was chosen, its caller held what it had been told of
    base::LeaseId lease;       // as the command said; 0: none was chosen yet
    base::HolderId holder;
    std::string granted;  // "token 12", one for each lock
  };
  void fail(Acquire acquire, const std::string& what);

  World& world_;
  const ModelChecker& model_;
  BeliefChecker& beliefs_;  // is told of leases that expire
  Acquire last_ = 0;
  std::unordered_map<Acquire, Fate> fates_;
  std::map<base::AnswerKey, Acquire> by_number_;
  std::map<base::AnswerKey, std::string> transactions_;  // by what they write first
  std::map<std::string, base::AnswerKey> carried_out_;
  std::unordered_set<base::ClientId> tickets_;  // whose registration was chosen
  std::unordered_set<base::Token> told_;
  std::map<base::AnswerKey, base::Token> forcing_;  // what admins asked to take away,
  std::unordered_set<base::Token> forced_;          // and what they took
  std::unordered_map<base::Token, int64_t> force_told_at_;
  std::unordered_set<base::LeaseId> lost_, adopted_;
};

}  // namespace holdfast::sim
