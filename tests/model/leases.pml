// The lease rules of docs/internals/protocol.md as a model for Spin. That page says what it
// leaves out.
//
// A client has one lease with one hold. Two nodes lead one after the other, and the first never
// learns that it was replaced. Every step can take any time, and every renewal can get lost.
//
//   spin -DFORCE -run -E leases.pml               checks the two assertions at the end
//   spin -DFORCE -DNO_L7_START -run -E leases.pml finds a counter-example without that rule
//   spin -DFORCE -DNO_L7_START -t -p leases.pml   prints its steps
//
// With FORCE, an admin forces the hold away. Without it, the leaders checkpoint the lease instead.

#define LEADERS 2  // a leader's index is its ballot
#define TTL 2      // in ticks
#define LOCK_DELAY TTL

#define count_down(ticks) ticks = (ticks > 0 -> ticks - 1 : 0)

// -- the cell -------------------------------------------------------------------------------------

mtype = { Expire, Checkpoint, ForceRelease };

typedef Table {
  bool expired;
  bool forced;
  byte checkpoint  // the ticks that a new leader gives the lease; 0: a full TTL
};

typedef Leader {
  bool is_active;
  Table applied;
  byte lease_left;
  byte delay_left;
  bool expiring;     // it has proposed Expire
  bool forcing;      // it has proposed ForceRelease
  byte checkpoints;  // proposed, and not applied yet
  bool cancelling    // the last of them cancels the checkpoint
};

Table chosen;
Leader node[LEADERS];
chan proposals[LEADERS] = [2] of { mtype, byte };
byte promised;             // the highest ballot that a quorum has promised
byte last_new_leader;      // the ballot of the last NewLeader in the log
byte follower_delay_left;  // as a follower counts, which applies each slot at once
bool passed_on;            // another client has the lock

// -- the client -----------------------------------------------------------------------------------

mtype = { Idle, Sent, Arrived, Confirmed, Answered };

typedef Renewal {
  mtype stage = Idle;
  byte at;   // the leader at which it arrived
  byte age;  // ticks since it was sent
  bool tells_of_loss
};

mtype = { OnItsWay, Held, Lost };

Renewal renewal;
byte certain_for = TTL;  // 0: the session is suspended (G12)
mtype grant = OnItsWay;

// -- a leader's steps -----------------------------------------------------------------------------

#define me node[ballot]
#define is_followed (promised == ballot)
#define can_propose (me.is_active && len(proposals[ballot]) < 2)
#define has_renewal(in_stage) (renewal.stage == in_stage && renewal.at == ballot)

// P8: a quorum confirms a leader only until it has promised a higher ballot.
#ifndef NO_P8
#define is_confirmed is_followed
#else
#define is_confirmed true
#endif

// P13: a decision does nothing behind another ballot's NewLeader.
#ifndef NO_P13
#define decision_counts (last_new_leader == ballot)
#else
#define decision_counts true
#endif

// L3: a renewal gets no yes once the expiry is proposed.
#ifndef NO_L3
#define lease_lives (!me.applied.expired && !me.expiring)
#else
#define lease_lives (!me.applied.expired)
#endif

// L5: a renewal waits until no checkpoint is in force or under way.
#ifndef NO_L5
#define is_checkpointed (me.applied.checkpoint > 0 || me.checkpoints > 0)
#else
#define is_checkpointed false
#endif

inline apply() {
#ifndef NO_L7_START
  // L7: the delay counts from now, not from the proposal.
  me.delay_left = (chosen.forced && !me.applied.forced -> LOCK_DELAY : me.delay_left);
#endif
  me.applied.expired = chosen.expired;
  me.applied.forced = chosen.forced;
  me.applied.checkpoint = chosen.checkpoint
}

inline become_active() {
  last_new_leader = ballot;
  me.is_active = true;
  apply();
#ifndef NO_L1
  // L1: the former leader may have answered a renewal just now.
  me.lease_left = (chosen.checkpoint > 0 -> chosen.checkpoint : TTL);
#else
  me.lease_left = TTL - 1;
#endif
#ifndef NO_L7_SUCCESSOR
  // L7: the former leader may never have applied the force.
  me.delay_left = (chosen.forced -> LOCK_DELAY : 0)
#else
  me.delay_left = follower_delay_left
#endif
}

// A later leader may find the proposal in phase 1, and get it chosen (P3).
inline choose() {
  proposals[ballot] ? command, ticks;
  if
  :: command == Expire && decision_counts -> chosen.expired = true
  :: command == Checkpoint && decision_counts -> chosen.checkpoint = ticks
  :: command == ForceRelease && !chosen.forced ->
       chosen.forced = true;
       follower_delay_left = LOCK_DELAY
  :: else
  fi;
  if
  :: command == Checkpoint && is_followed ->
       apply();
       me.checkpoints--;
       me.cancelling = me.cancelling && me.checkpoints > 0
  :: else
  fi;
  command = 0;  // fewer states
  ticks = 0
}

proctype leader(byte ballot) {
  mtype command;
  byte ticks;
  do
  // Election, and the log.
  :: d_step { promised + 1 == ballot -> promised = ballot }
  :: d_step { is_followed && !me.is_active -> become_active() }
  :: d_step { nempty(proposals[ballot]) -> choose() }
  :: d_step { is_followed && me.is_active -> apply() }

  // A renewal.
  :: d_step { me.is_active && renewal.stage == Sent ->
       renewal.stage = Arrived;
       renewal.at = ballot;
       me.lease_left = TTL }
  :: d_step { has_renewal(Arrived) && is_confirmed -> renewal.stage = Confirmed }
  :: d_step { has_renewal(Confirmed) && lease_lives && !is_checkpointed ->
       renewal.stage = Answered;
       renewal.tells_of_loss = me.applied.forced }

  // The end of the lease.
  :: d_step { can_propose && me.lease_left == 0 && !me.expiring ->
       proposals[ballot] ! Expire, 0;
       me.expiring = true }

#ifdef FORCE
  :: d_step { can_propose && !me.forcing && !me.applied.forced ->
       proposals[ballot] ! ForceRelease, 0;
       me.forcing = true;
       me.delay_left = LOCK_DELAY }
  :: d_step { is_followed && me.applied.forced && me.delay_left == 0 -> passed_on = true }
#else
  :: d_step { can_propose && me.lease_left > 0 && me.checkpoints == 0 && !me.expiring ->
       proposals[ballot] ! Checkpoint, me.lease_left;
       me.checkpoints++ }
  :: d_step { can_propose && has_renewal(Confirmed) && is_checkpointed && !me.cancelling ->
       proposals[ballot] ! Checkpoint, 0;
       me.checkpoints++;
       me.cancelling = true }
#endif
  od
}

// -- the client's steps ---------------------------------------------------------------------------

inline end_renewal() {
  renewal.stage = Idle;
  renewal.at = 0;
  renewal.age = 0;
  renewal.tells_of_loss = false
}

// The client asks which hold it was. If it gets no answer, that is the same as a lost renewal.
inline check_grant() {
  if
#ifndef NO_L7_CHECK
  :: grant == Held && certain_for > 0 -> grant = Lost  // L7: before the deadline moves
#endif
#ifndef NO_G12_RESUME
  :: grant == Held && certain_for == 0 -> grant = Lost  // G12: before the session resumes
#endif
#ifndef NO_G12_GRANT
  :: grant == OnItsWay -> grant = Lost  // G12: before the caller gets the grant
#endif
  :: else
  fi
}

inline move_deadline() {
#ifndef NO_L2
  // L2: the TTL counts from the sending.
  certain_for = (TTL - renewal.age > certain_for -> TTL - renewal.age : certain_for)
#else
  certain_for = TTL
#endif
}

proctype client() {
  do
  :: d_step { renewal.stage == Idle -> renewal.stage = Sent }
  :: d_step { renewal.stage != Idle -> end_renewal() }  // lost
  :: d_step { renewal.stage == Answered ->
       if
       :: renewal.tells_of_loss -> check_grant()
       :: else
       fi;
       move_deadline();
       end_renewal() }
  :: d_step { grant == OnItsWay && certain_for > 0 -> grant = Held }
  od
}

// -- time, and the promises -----------------------------------------------------------------------

inline tick() {
  count_down(certain_for);
  count_down(follower_delay_left);
  renewal.age = (renewal.stage != Idle && renewal.age < TTL -> renewal.age + 1 : renewal.age);
  for (i : 0 .. LEADERS - 1) {
    count_down(node[i].lease_left);
    count_down(node[i].delay_left)
  }
  skip
}

init {
  byte i;
  atomic {
    node[0].is_active = true;
    node[0].lease_left = TTL;
    for (i : 0 .. LEADERS - 1) { run leader(i) }
    run client()
  }
  do
  :: d_step { tick() }
  // L4: a leader that stood still gives the time back.
  :: d_step { node[promised].is_active && node[promised].lease_left < TTL ->
       node[promised].lease_left++ }
  // G3, G4: the lease doesn't expire while the client counts on it.
  :: assert(!(certain_for > 0 && chosen.expired))
  // L7: the lock doesn't pass on while the client believes that it holds it.
  :: assert(!(certain_for > 0 && grant == Held && passed_on))
  od
}
