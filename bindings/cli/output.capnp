@0xc1a7e05f9b3d4826;
# What `lockctl -o json` prints, one object a line, by capnp-json: 64-bit integers become strings,
# smaller ones and floats numbers (lockctl(1)). Never sent or stored: fields may move freely.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("holdfast::cli::json");
using Json = import "/capnp/compat/json.capnp";

struct Acquired {
  lock @0 :Text;
  lease @1 :Text;
  token @2 :UInt64;
  deadline @3 :UInt64;   # unix ms
}

struct LockAnswer {
  # Of `try`, `held` and `verify`: one of the three is there.
  lock @0 :Text;
  union {
    free @1 :Bool;
    held @2 :Bool;
    valid @3 :Bool;
  }
}

struct OpenedLease {
  lease @0 :Text;
  secret @1 :Text;
  ttlMs @2 :UInt32;
}

struct RenewedLease {
  lease @0 :Text;
  deadline @1 :UInt64;   # unix ms
}

struct Owner {
  host @0 :Text;
  pid @1 :UInt32;
  bootId @2 :Text;
  program @3 :Text;
  user @4 :Text;
  reason @5 :Text;
  version @6 :Text;
  startedAt @7 :UInt64;
  name @8 :Text;         # the proven one; left out if there is none
}

struct Holder {
  lease @0 :Text;
  holder @1 :UInt64;
  mode @2 :Text;
  permits @3 :UInt32;
  token @4 :UInt64;
  acquiredAt @5 :UInt64;
  owner @6 :Owner;
  ageMs @7 :Float64;     # held for so long, by the cell's own time
  endsInMs @8 :Float64;  # by --max-hold, or by --at-least after its command; 0: neither
}

struct Waiter {
  lease @0 :Text;
  holder @1 :UInt64;
  mode @2 :Text;
  permits @3 :UInt32;
  position @4 :UInt32;
  waitingSince @5 :UInt64;
  owner @6 :Owner;
  estimatedWaitMs @7 :Float64 = -1;  # of `show`: how much longer, by its last holds; -1: unknown
  ageMs @8 :Float64;
}

struct LockInfo {
  name @0 :Text;
  kind @1 :Text;
  mode @2 :Text;         # of the holders; empty when free
  capacity @3 :UInt32;
  holders @4 :List(Holder);
  waiters @5 :List(Waiter);
  delayRemaining @6 :UInt32;   # ms
  value @7 :Json.Value;  # a text, what an election's leader says; null: it isn't text, or none
  valueBase64 @10 :Text;
  revision @8 :UInt64;
  drain @9 :Text;        # why a drain keeps it from being granted; empty: none does
  holderCount @11 :UInt32;     # of all: long lists are cut
  waiterCount @12 :UInt32;
}

struct Event {
  revision @0 :UInt64;
  type @1 :Text;
  name @2 :Text;
  value @3 :Text;         # null: it isn't text, see valueBase64; or there is none
  valueBase64 @4 :Text;
  token @5 :UInt64;
  lease @6 :Text;
  owner @7 :Owner;
  cause @8 :Text;
  at @9 :UInt64;          # unix ms
  mode @10 :Text;
  permits @11 :UInt32;
  waitedMs @12 :UInt32;
  heldMs @13 :Float64;
  note @14 :Text;
}

struct Leadership {
  name @0 :Text;
  leader @1 :Leader;

  struct Leader {
    value @0 :Text;
    valueBase64 @1 :Text;
    token @2 :UInt64;
    owner @3 :Owner;
  }
}

struct Vacancy {
  name @0 :Text;
  leader @1 :Void;        # null: nobody leads
}

struct Blocker {
  lock @0 :Text;
  kind @1 :Text;
  lease @2 :Text;
  holder @3 :UInt64;
  mode @4 :Text;
  permits @5 :UInt32;
  token @6 :UInt64;
  position @7 :UInt32;
  ageMs @8 :Float64;
  remainingMs @9 :Float64;
  owner @10 :Owner;
  seen @11 :Bool;
  blockers @12 :List(Blocker);
}

struct Why {
  name @0 :Text;
  text @1 :Text;
  blockers @2 :List(Blocker);
  truncated @3 :Bool;
}

struct LeaseInfo {
  lease @0 :Text;
  ttlMs @1 :UInt32;
  remainingMs @2 :UInt32;
  openedAt @3 :UInt64;
  owner @4 :Owner;
  holds @5 :List(Hold);
  waits @6 :UInt32;
  ageMs @7 :Float64;
  holdCount @8 :UInt32;        # of all: a long list is cut

  struct Hold {
    lock @0 :Text;
    token @1 :UInt64;
  }
}

struct Members {
  cell @0 :Text;
  leader @1 :UInt32;       # node id; 0: none
  configVersion @2 :UInt32;  # +1 with every change
  members @3 :List(Member);
  level @4 :UInt32;        # the feature level that the cell uses
  otherCells @5 :List(Members);   # to which other nodes that answered belong

  struct Member {
    id @0 :UInt32;
    name @1 :Text;
    address @2 :Text;
    role @3 :Text;         # leader, follower, candidate, probing, learner, unreachable
    voter @4 :Bool;
    pid @5 :UInt32;
    version @6 :Text;
    ballot @7 :Text;       # "round.node"
    chosen @8 :UInt64;
    applied @9 :UInt64;
    recorded @10 :UInt64;
    lag @11 :UInt32;       # slots that it hasn't applied yet
    logBytes @12 :Float64;
    stateBytes @13 :Float64;
    clock @14 :Clock;
    snapshot @15 :SnapshotProgress;
    level @16 :UInt32;     # the feature level that its version knows
  }
}

# How far a node is with the snapshot that it is sent.
struct SnapshotProgress {
  source @0 :UInt32;     # node id; 0: it is sent none
  bytes @1 :Float64;     # of it are stored
  total @2 :Float64;     # 0: not known yet
}

# How a node's clock runs.
struct Clock {
  ppm @0 :Int32;         # faster than the leader's by so many millionths,
  errorPpm @1 :UInt32;   # give or take so many
  known @2 :Bool;        # else these two are 0
  trouble @3 :Text;      # whose clocks run otherwise; empty: nobody's
  standsBack @4 :Bool;   # a majority's do, so it doesn't lead
  wall @5 :UInt64;       # what its wall clock showed, unix ms; 0: its version doesn't say
  wallTrouble @6 :Text;  # whose wall clocks differ from it by more than a second; empty: nobody's
}

# What `member add` and its like print: the membership as it is then.
struct Membership {
  configVersion @0 :UInt32;
  members @1 :List(Member);
  level @2 :UInt32;

  struct Member {
    id @0 :UInt32;
    address @1 :Text;
    voter @2 :Bool;
  }
}

struct Leader {
  leader @0 :UInt32;
  address @1 :Text;
}

struct CellStatus {
  cell @0 :Text;
  leader @1 :UInt32;     # node id; 0: none
  revision @2 :UInt64;
  nodes @3 :List(Node);
  level @4 :UInt32;      # the feature level that the cell uses
  otherCells @5 :List(CellStatus);   # to which other nodes that answered belong

  struct Node {
    id @0 :UInt32;
    name @1 :Text;
    address @2 :Text;
    role @3 :Text;
    pid @4 :UInt32;
    version @5 :Text;
    ballot @6 :Text;     # "round.node"
    chosen @7 :UInt64;
    applied @8 :UInt64;
    recorded @9 :UInt64;
    lag @10 :UInt32;
    waitingFor @11 :Text;
    away @24 :Text;      # why the others have no link with it; empty: they have
    leases @12 :UInt32;
    locks @13 :UInt32;
    holds @14 :UInt32;
    waiters @15 :UInt32;
    logBytes @16 :Float64;
    stateBytes @17 :Float64;
    clock @18 :Clock;
    damaged @19 :Float64;       # rows of its log, and records, found damaged since it started
    mendsThrough @20 :UInt64;   # it doesn't vote before it has this slot from the others; 0: whole
    snapshot @21 :SnapshotProgress;
    level @22 :UInt32;          # the feature level that its version knows
    disk @23 :Disk;
    tls @25 :Text;              # off, optional, required; empty: it didn't answer
    certificateExpiresAt @26 :UInt64;  # unix ms; 0: it has none
    accessWarnings @27 :List(Text);
    withoutTls @28 :List(PlainHost);   # while TLS is optional
  }

  struct PlainHost {
    host @0 :Text;
    connections @1 :UInt32;     # that are open now
    ageMs @2 :Float64;          # since the last one was open
  }
}

struct Whoami {
  name @0 :Text;
  groups @1 :List(Text);
  via @2 :Text;          # tls, unix, none
  certificate @3 :Text;  # its fingerprint; empty without one
  expiresAt @4 :UInt64;  # unix ms; 0 without a certificate
  expired @5 :Bool;
  localAdmin @6 :Bool;
}

struct Certificate {
  file @0 :Text;
  keyFile @1 :Text;      # only of one that was just made
  kind @2 :Text;         # ca, node, client
  name @3 :Text;
  groups @4 :List(Text);
  hosts @5 :List(Text);
  issuer @6 :Text;
  fingerprint @7 :Text;
  validFrom @8 :UInt64;  # unix ms
  expiresAt @9 :UInt64;
  fault @10 :Text;       # why a cell doesn't take its name; empty: it does
}

# Where a node's data directory is.
struct Disk {
  free @0 :Float64;      # bytes
  size @1 :Float64;      # 0: not known
  trouble @2 :Text;      # that it fills up, or is slow, in words; empty: nothing
}

struct Check {
  slot @0 :UInt64;
  agrees @1 :Bool;
  complete @2 :Bool;
  deep @3 :Bool;
  nodes @4 :List(Node);

  struct Node {
    id @0 :UInt32;
    name @1 :Text;
    verdict @2 :Text;
    digest @3 :Text;     # 16 hex digits
    damage @4 :Text;
    cell @5 :Text;
  }
}

struct Backup {
  # Of `snapshot save` and `snapshot inspect`.
  file @0 :Text;
  slot @1 :UInt64;
  revision @2 :UInt64;
  at @3 :UInt64;         # unix ms of the last change in it
  leases @4 :UInt32;
  locks @5 :UInt32;
  holds @6 :UInt32;
  waiters @7 :UInt32;
  clients @8 :UInt32;
  events @9 :UInt32;
  bytes @10 :Float64;
}

struct Restored {
  # Of `snapshot restore`, one for each node.
  id @0 :UInt32;
  dataDir @1 :Text;
  cell @2 :Text;         # 16 hex digits
  revision @3 :UInt64;   # from here on
}

struct TopView {
  status @0 :CellStatus;
  contended @1 :List(ContendedLock);
  waits @2 :List(LongWait);
  owners @3 :List(BusyOwner);

  struct ContendedLock {
    lock @0 :Text;
    waiters @1 :UInt32;
    oldestSince @2 :UInt64;   # unix ms
    longestMs @3 :Float64;
  }
  struct LongWait {
    lock @0 :Text;
    lease @1 :Text;
    where @2 :Text;           # host:pid
    user @3 :Text;
    program @4 :Text;
    since @5 :UInt64;         # unix ms
    ageMs @6 :Float64;
  }
  struct BusyOwner {
    where @0 :Text;
    user @1 :Text;
    program @2 :Text;
    holds @3 :UInt32;
  }
}

struct Rule {
  who @0 :Text;
  prefix @1 :Text;
  right @2 :Text;
  by @3 :Text;
  since @4 :UInt64;
}

struct Verdict {
  who @0 :Text;
  name @1 :Text;
  right @2 :Text;
  rule @3 :Text;         # as `acl set` takes it; empty: none applies
  enabled @4 :Bool;
}

struct Capacity {
  name @0 :Text;
  capacity @1 :UInt32;
  reason @2 :Text;
  by @3 :Text;
  since @4 :UInt64;
}

struct TortureResult {
  clients @0 :UInt32;
  seconds @1 :Float64;
  grants @2 :Float64;
  notAcquired @3 :Float64;
  unavailable @4 :Float64;
  leasesLost @5 :Float64;
  fenced @6 :Float64;
  violations @7 :Float64;
  passed @8 :Bool;
}

struct BenchResult {
  workload @0 :Text;
  clients @1 :UInt32;
  connections @2 :UInt32;
  seconds @3 :Float64;
  operations @4 :Float64;
  opsPerSecond @5 :Float64;
  p50Us @6 :Float64;
  p90Us @7 :Float64;
  p99Us @8 :Float64;
  p999Us @9 :Float64;
  maxUs @10 :Float64;
  errors @11 :Float64;
}
