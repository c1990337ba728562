// Holds: the grants of a client's sessions, and every decision whether one is still held (G4).
//
// A hold is certain while its session is, until the first of these:
//   - the program releases it;
//   - its max_hold is over: the hold is lost, and given back unless the program does that by hand;
//   - the cell says that its token holds no more: an administrator has taken it by force.
// A hold stops being certain before the cell is asked to end it, and never becomes certain again.
// While its session is suspended it is neither certain nor lost (G12).
//
// Holds sends nothing. It says what to give back and what to ask, and Core makes the calls.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "bindings/cpp/src/core/agents.h"
#include "bindings/cpp/src/core/certainty.h"
#include "bindings/cpp/src/core/messages.h"

namespace holdfast::client {

// What a caller wants of one hold, apart from what the cell is asked.
struct HoldTerms {
  uint64_t max_hold_ms = 0;      // 0: no limit
  bool release_by_hand = false;  // at its max_hold the hold is lost, but not given back
  uint64_t object = 0;           // names the Lock that acquires; an agent holds it once. 0: none
};

constexpr const char* kByForce =
    "it was taken away by force (`lockctl history` shows who released it and why)";
// The log's text for a hold that is lost while its session lives on.
std::string loss_record(const std::string& lock, base::Token token, std::string_view cause);

// One grant. The core shares it with the program's handle.
class Hold {
 public:
  struct Facts {
    HoldId id = 0;
    std::string lock;
    std::vector<uint32_t> permit_numbers;
    base::Instant since;                // the cell had granted the hold by then
    base::Instant ends = base::kNever;  // by its max_hold
    HoldTerms terms;
    std::shared_ptr<const Certainty> session;
    uint32_t losses = 0;  // so many losses of its lease are known to be of other holds
  };
  Hold(Facts own_facts, base::Token token, base::Mode mode, const Claimant& claimant);

  // -- for any thread -----------------------------------------------------------------------------
  const Facts facts;
  base::Token token() const { return {token_}; }
  base::Mode mode() const { return mode_; }
  base::Duration left(base::Instant now) const;  // while it is certainly held; else 0
  bool has_ended(base::Instant now) const { return certainty_.left(now).ns == 0; }  // by itself
  // The program counts on the hold no more, and calls Core::release() next.
  void give_up() { certainty_.end(); }

  // -- for the core's thread ----------------------------------------------------------------------
  SessionId session() const { return claimant_.session; }
  base::AgentId agent_at_cell() const { return claimant_.at_cell; }
  std::optional<Failure> loss() const;  // why the hold is lost; nothing: it isn't
  std::string loss_cause() const;       // the same without the lock's name; empty: it isn't
  void set_has_loss_handler(bool has) { has_loss_handler_ = has; }  // an on_lost callback
  bool is_overdue() const { return loss_ == Loss::kOverdue; }

 private:
  friend class Holds;
  enum class Loss : uint8_t { kNone, kForced, kOverdue };
  // In every stage but the first, Holds has forgotten the hold.
  enum class Stage : uint8_t { kKept, kGivenBack, kSessionLost, kSessionClosed };

  std::atomic<uint64_t> token_;
  std::atomic<base::Mode> mode_;
  Certainty certainty_;

  Claimant claimant_;
  Loss loss_ = Loss::kNone;
  Stage stage_ = Stage::kKept;
  bool has_loss_handler_ = false;
  std::shared_ptr<const std::string> session_loss_;  // its cause, in the stage kSessionLost
  uint32_t losses_checked_ = 0;  // the lease's count of losses when the cell last confirmed it
  CallId conversion_ = 0;        // under way
  std::optional<Ref> release_;   // the caller of a release that waits for the conversion
};

// What the answer to a renewal says of a lease's holds.
struct HoldCounts {
  std::optional<uint32_t> holds;  // an older daemon doesn't say
  uint32_t losses = 0;            // holds that others have ended so far; 0 below feature level 3
};

// A hold that the cell may have ended.
struct Doubt {
  std::shared_ptr<Hold> hold;
  base::Token token;    // when the doubt arose
  uint32_t losses = 0;  // the lease's count then
};

class Holds {
 public:
  explicit Holds(Agents& agents) : agents_(agents) {}

  // Holds fills in the id and the end.
  std::shared_ptr<Hold> add(Hold::Facts facts, base::Token token, base::Mode mode,
                            const Claimant& claimant);
  bool is_held_by(uint64_t object, base::AgentId owner) const;
  void hand_over(Hold& hold, base::AgentId owner);
  void end_session(SessionId session, const Failure* loss, Effects& fx);  // null: it was closed

  // -- for the log --------------------------------------------------------------------------------
  std::string names_of(SessionId session) const;         // "'a', 'b', 'c' and 2 more"
  bool all_have_loss_handlers(SessionId session) const;  // false if it has no hold

  // -- converting ---------------------------------------------------------------------------------
  std::optional<Failure> refuse_conversion(const Hold& hold, base::Instant now) const;
  void begin_conversion(Hold& hold, CallId call) { hold.conversion_ = call; }
  void on_converted(Hold& hold, base::Token token, base::Mode mode);
  void end_conversion(const std::shared_ptr<Hold>& hold);
  // The releases whose conversions have ended in this event, each with its caller.
  using Releases = std::vector<std::pair<std::shared_ptr<Hold>, Ref>>;
  Releases take_converted() { return std::exchange(converted_, {}); }

  // -- giving back --------------------------------------------------------------------------------
  // The program released the hold at `asked_at`. Returns the answer if the release has failed.
  std::optional<Failure> release(Hold& hold, base::Instant asked_at, Effects& fx);
  bool keeps(const Hold& hold) const { return hold.stage_ == Hold::Stage::kKept; }
  // Returns 0, and forgets the hold: its token goes back now. Or returns the conversion that has to
  // end first, because until then nobody knows the token.
  CallId give_back(Hold& hold, Ref ref);
  base::Instant next_timer() const;
  // Loses the holds whose max_hold is over, and returns those that are to be given back.
  std::vector<std::shared_ptr<Hold>> take_overdue(base::Instant now, Effects& fx);

  // -- losses by force ----------------------------------------------------------------------------
  // After a renewal: the holds about which the cell is to be asked.
  std::vector<Doubt> doubts(SessionId session, const HoldCounts& counts, base::Instant sent) const;
  // The same answer shows that none of them was taken away.
  bool all_stand(SessionId session, const HoldCounts& counts) const;
  // Settles them by the lease's list of holds. Returns those of which a cut list says nothing.
  std::vector<Doubt> compare(const std::vector<Doubt>& doubts, const LeaseInfo& lease, Effects& fx);
  void settle(const Doubt& doubt, bool is_held, Effects& fx);
  void take_away(Hold& hold, Effects& fx);  // the cell says that its token holds no more

  size_t claims() const;  // that Agents has of holds
  void check_invariants() const;

 private:
  using OfSession = std::map<HoldId, std::shared_ptr<Hold>>;
  using ObjectKey = std::tuple<uint64_t, base::AgentId, HoldId>;
  static ObjectKey object_key(const Hold& hold);
  static bool is_sure(const Hold& hold);
  void lose(Hold& hold, Hold::Loss loss, Effects& fx);
  void forget(Hold& hold, Hold::Stage stage);

  Agents& agents_;
  std::map<SessionId, OfSession> holds_;
  std::map<ObjectKey, const Hold*> by_object_;
  std::map<std::pair<base::Instant, HoldId>, std::shared_ptr<Hold>> by_end_;  // with a max_hold
  Releases converted_;
  HoldId last_id_ = 0;
};

}  // namespace holdfast::client
