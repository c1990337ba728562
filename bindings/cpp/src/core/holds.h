// Holds: tracks the grants of a client's sessions, and alone decides whether each is held (G4).
//
// A hold is certain (guaranteed to be held) while its session is, until one of these happens:
//   - the program releases it;
//   - its max_hold expires: the hold is lost, and is released unless release_by_hand is set;
//   - the cell reports that its token is invalid, because an administrator forced a release.
// A hold stops being certain before the cell is asked to release it, and is never certain again.
// While its session is suspended, a hold is neither certain nor lost (G12).
//
// Holds sends nothing. It returns the holds to release or to check, and Core makes the calls.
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

// The options of one hold that the client enforces itself.
struct HoldTerms {
  uint64_t max_hold_ms = 0;      // 0: no limit
  bool release_by_hand = false;  // when max_hold expires, the hold is lost but not released
  uint64_t object = 0;           // ID of the acquiring Lock object, which is not reentrant; 0: none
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
    base::Instant since;                // a time by which the cell had granted the hold
    base::Instant ends = base::kNever;  // when max_hold expires
    HoldTerms terms;
    std::shared_ptr<const Certainty> session;
    uint32_t losses = 0;  // how many of the lease's losses are known to concern other holds
  };
  Hold(Facts own_facts, base::Token token, base::Mode mode, const Claimant& claimant);

  // -- for any thread -----------------------------------------------------------------------------
  const Facts facts;
  base::Token token() const { return {token_}; }
  base::Mode mode() const { return mode_; }
  base::Duration left(base::Instant now) const;  // how long it is certain to be held; else 0
  // Unlike left(), this ignores the session's deadline.
  bool has_ended(base::Instant now) const { return certainty_.left(now).ns == 0; }
  // Marks the hold as no longer held. The caller must call Core::release() next.
  void give_up() { certainty_.end(); }

  // -- for the core's thread ----------------------------------------------------------------------
  SessionId session() const { return claimant_.session; }
  base::AgentId agent_at_cell() const { return claimant_.at_cell; }
  std::optional<Failure> loss() const;  // why the hold was lost; nullopt if it wasn't
  std::string loss_cause() const;       // the cause, without the lock's name; empty if not lost
  void set_has_loss_handler(bool has) { has_loss_handler_ = has; }  // an on_lost callback
  bool is_overdue() const { return loss_ == Loss::kOverdue; }

 private:
  friend class Holds;
  enum class Loss : uint8_t { kNone, kForced, kOverdue };
  // Holds tracks a hold only in the stage kKept.
  enum class Stage : uint8_t { kKept, kGivenBack, kSessionLost, kSessionClosed };

  std::atomic<uint64_t> token_;
  std::atomic<base::Mode> mode_;
  Certainty certainty_;

  Claimant claimant_;
  Loss loss_ = Loss::kNone;
  Stage stage_ = Stage::kKept;
  bool has_loss_handler_ = false;
  std::shared_ptr<const std::string> session_loss_;  // why the session was lost, in kSessionLost
  uint32_t losses_checked_ = 0;  // the lease's loss count when the cell last confirmed the hold
  CallId conversion_ = 0;        // the conversion in progress; 0: none
  std::optional<Ref> release_;   // the caller of a release that waits for the conversion
};

// What a renewal's response reports about the lease's holds.
struct HoldCounts {
  std::optional<uint32_t> holds;  // older daemons don't report it
  uint32_t losses = 0;            // holds that others have released; 0 below feature level 3
};

// A hold that may have been released by force, and must be checked with the cell.
struct Doubt {
  std::shared_ptr<Hold> hold;
  base::Token token;    // the hold's token when the doubt arose
  uint32_t losses = 0;  // the lease's loss count when the doubt arose
};

class Holds {
 public:
  explicit Holds(Agents& agents) : agents_(agents) {}

  // Sets `facts.id` and `facts.ends` itself.
  std::shared_ptr<Hold> add(Hold::Facts facts, base::Token token, base::Mode mode,
                            const Claimant& claimant);
  bool is_held_by(uint64_t object, base::AgentId owner) const;
  void hand_over(Hold& hold, base::AgentId owner);
  void end_session(SessionId session, const Failure* loss, Effects& fx);  // null: closed, not lost

  // -- for the log --------------------------------------------------------------------------------
  std::string names_of(SessionId session) const;         // "'a', 'b', 'c' and 2 more"
  bool all_have_loss_handlers(SessionId session) const;  // false if it has no hold

  // -- converting ---------------------------------------------------------------------------------
  std::optional<Failure> refuse_conversion(const Hold& hold, base::Instant now) const;
  void begin_conversion(Hold& hold, CallId call) { hold.conversion_ = call; }
  void on_converted(Hold& hold, base::Token token, base::Mode mode);
  void end_conversion(const std::shared_ptr<Hold>& hold);
  // Returns the releases that waited for a conversion which has now finished, with their callers.
  using Releases = std::vector<std::pair<std::shared_ptr<Hold>, Ref>>;
  Releases take_converted() { return std::exchange(converted_, {}); }

  // -- releasing ----------------------------------------------------------------------------------
  // Records that the program released the hold at `asked_at`. Returns the error, if there is one.
  std::optional<Failure> release(Hold& hold, base::Instant asked_at, Effects& fx);
  bool keeps(const Hold& hold) const { return hold.stage_ == Hold::Stage::kKept; }
  // Stops tracking the hold and returns 0 if the release can be sent now. During a conversion the
  // token is unknown, so this defers the release and returns the conversion's ID instead.
  CallId give_back(Hold& hold, Ref ref);
  base::Instant next_timer() const;
  // Marks the holds whose max_hold has expired as lost, and returns those that must be released.
  std::vector<std::shared_ptr<Hold>> take_overdue(base::Instant now, Effects& fx);

  // -- forced releases ----------------------------------------------------------------------------
  // Given a renewal's counts, returns the holds that must be checked with the cell.
  std::vector<Doubt> doubts(SessionId session, const HoldCounts& counts, base::Instant sent) const;
  // Whether a renewal's counts prove that none of the session's holds was released by force.
  bool all_stand(SessionId session, const HoldCounts& counts) const;
  // Resolves doubts against the lease's list of holds. Returns those that a truncated list omits.
  std::vector<Doubt> compare(const std::vector<Doubt>& doubts, const LeaseInfo& lease, Effects& fx);
  void settle(const Doubt& doubt, bool is_held, Effects& fx);
  void take_away(Hold& hold, Effects& fx);  // the cell reports that the hold's token is invalid

  size_t claims() const;  // the number of holds that are registered with Agents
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
