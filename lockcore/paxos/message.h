// What nodes say to each other. Plain data; rpc/convert turns it into Cap'n Proto.
#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "lockcore/base/log_row.h"
#include "lockcore/base/snapshot.h"
#include "lockcore/base/time.h"

namespace holdfast::paxos {

// The first word on every link, in both directions (P10).
struct Hello {
  base::NodeId node;
  base::CellId cell;  // 0: founds none yet
  base::Incarnation incarnation;
  uint64_t start_count = 0;
  uint64_t process_nonce = 0;
  base::FoundingState founding = base::FoundingState::kEmpty;
  base::Ballot promised;        // durable
  base::Slot highest_accepted;  // durable
  base::ConfigVersion config_version;
  uint16_t protocol = 1;
  std::string address;  // where others reach this node
  std::string cluster;  // the --cluster list in canonical form, compared while founding
  base::FeatureLevel level = base::kFirstLevel;  // what this build knows
  // The first revision that nothing which this node knows of was given: of its cell, or, while it
  // has none, of the cells that gave way to the one that it founds. 0: an older build doesn't say.
  base::Revision next_revision;
  bool compares = false;  // locks::Batch::compare
};

// Founding (P10). The proposer is the voter with the lowest id.
struct FoundPropose {
  base::Config config;
  // Cells that gave way to this one gave out revisions through here: it goes on above them, so that
  // no token comes twice. 0: there were none.
  base::Revision above;
};
struct FoundAck {
  base::CellId cell;
};
struct FoundCommit {
  base::CellId cell;
};

// P7: would you promise, if I asked?
struct Probe {
  base::Ballot ballot;  // the one that it would use
};
struct ProbeReply {
  base::Ballot ballot;  // of the probe
  bool yes = false;
  base::Ballot promised;  // the answerer's, so that the next ballot is above it
};

// Phase 1 (P3).
struct Prepare {
  base::Ballot ballot;
  base::Slot from;         // first of the slots asked about: not known chosen to the candidate
  uint64_t max_bytes = 0;  // of the rows in the answer; 0: as many as a message takes
  bool of_pair = false;  // the candidate and the receiver are the ballot's only voters (mending.h)
};
// A Prepare from here asks about no slot: it says that the candidate is still at work.
constexpr base::Slot kNoSlots{(uint64_t{1} << 62) - 1};
// Rows that are more than one message takes come part by part, each asked for when the one before
// has come: a cell that was killed under load may have accepted more than any link takes at once.
struct Promise {
  base::Ballot ballot;
  base::Slot first_retained;         // P6
  base::Slot chosen_upto;            // slots through here are fetched, not re-proposed
  std::vector<base::Entry> entries;  // accepted rows above max(from - 1, chosen_upto)
  base::Slot from;                   // as asked
  base::Slot next;                   // what is accepted from here on is to be asked for; 0: nothing
};

// Phase 2.
struct Accept {
  base::Ballot ballot;
  std::vector<base::Entry> entries;  // each with this ballot
  base::Slot chosen_upto;            // P5
  base::Confirm confirm;             // P8
};
struct Accepted {
  base::Ballot ballot;
  std::vector<base::Slot> slots;  // durable here, in this ballot
  base::Confirm confirm;          // of the very message answered
};
struct Heartbeat {
  base::Ballot ballot;
  base::Slot chosen_upto;
  base::Confirm confirm;
};
struct HeartbeatReply {
  base::Ballot ballot;
  base::Confirm confirm;   // of the very message answered
  base::Slot chosen_upto;  // what the answerer knows chosen: the leader's view of lag
  base::Slot applied;
  base::Slot recorded;
  bool mends = false;         // P11: it neither promises nor accepts
  bool is_receiving = false;  // answers no message: a long one is still coming in (slow_link.h)
};
// Your ballot is below my promise.
struct Reject {
  base::Ballot ballot;    // refused
  base::Ballot promised;  // why
};

// The leader of `ballot` hands over: the receiver may skip the probe (P7), as long as it has
// promised nobody else anything since.
struct TakeOver {
  base::Ballot ballot;
  base::Slot chosen_upto;  // P5
};

// Catch-up: entries that the answerer knows chosen.
struct Fetch {
  base::Slot from;
  base::Slot to;  // inclusive
};
struct FetchReply {
  base::Slot from;                   // as asked
  base::Slot first_retained;         // below it only a snapshot helps
  base::Slot chosen_upto;            // of the answerer
  std::vector<base::Entry> entries;  // contiguous from `from`; may end early
};

// A snapshot, for whom the log doesn't reach back far enough. Who gets it asks for part after part,
// a few at a time: so it is never sent more than it takes in, and goes on where it was cut off.
struct SnapshotFetch {
  base::SnapshotId id = 0;  // 0: whichever the answerer can give
  uint64_t offset = 0;
  uint64_t max_bytes = 0;
};
struct SnapshotReply {
  base::SnapshotId asked = 0;
  base::SnapshotPart part;  // without an id: none is to be had now
};

// How a node's record (state.db) is. Damaged: the node goes on by what is in memory. Lost: it began
// with an empty one, and doesn't vote (mending.h).
enum class RecordHealth : uint8_t { kWhole, kDamaged, kLost };

// What does your clock show? (clock_watch.h)
struct ClockQuery {
  base::Instant sent;  // by the asker's clock
};
struct ClockReply {
  base::Instant asked;  // the query's `sent`
  base::Instant clock;  // the answerer's, when it took the query
  RecordHealth record = RecordHealth::kWhole;
  base::Slot chosen_upto;  // as far as the answerer knows; 0: an older build doesn't say
  uint64_t wall_ms = 0;    // its wall clock, for people; 0: an older build doesn't say
  bool is_short = false;   // little room is left on its disk (space_watch.h)
};

// From which slot on may what I know be read? (read_index.h)
struct ReadIndexQuery {
  uint64_t process = 0;  // the asker's: an answer to its predecessor proves nothing
  uint64_t number = 0;
};
struct ReadIndexReply {
  base::Ballot ballot;   // in which the answerer leads
  uint64_t process = 0;  // of the very query answered
  uint64_t number = 0;
  base::Slot slot;  // known chosen (P5)
};

using Message = std::variant<FoundPropose, FoundAck, FoundCommit, Probe, ProbeReply, Prepare,
                             Promise, Accept, Accepted, Heartbeat, HeartbeatReply, Reject, TakeOver,
                             Fetch, FetchReply, SnapshotFetch, SnapshotReply, ClockQuery,
                             ClockReply, ReadIndexQuery, ReadIndexReply>;

struct Outgoing {
  base::NodeId to;
  Message message;
};

}  // namespace holdfast::paxos
