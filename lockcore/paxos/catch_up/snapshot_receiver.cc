#include "lockcore/paxos/catch_up/snapshot_receiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/text.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

namespace {

constexpr int64_t kPartHeartbeats = 6;     // a part may need a read from a busy disk
constexpr int64_t kReceiverPatience = 10;  // election timeouts without progress

bool is_plausible_part(const base::SnapshotPart& part) {
  return part.slot && part.slot.value < kMaxCounter && part.bytes != nullptr &&
         !part.bytes->empty() && part.bytes->size() <= base::kSnapshotPartBytes &&
         part.total_bytes <= base::kMaxSnapshotBytes && part.offset < part.total_bytes &&
         part.end() <= part.total_bytes;
}

}  // namespace

void SnapshotReceiver::request(const Peer& source, const Membership& members,
                               base::Slot chosen_upto, base::Instant now, Effects& fx) {
  if (is_under_way() || now < paused_until_) return;
  const Peer& asked = choose_source(source, members);
  download_ = {.source = asked.id};
  note_progress(now);
  fx.warn(
      fmt::format("this node lags behind: the entries from slot {} are no longer in the log of {}; "
                  "asking {} for a snapshot",
                  chosen_upto.next().value, node_text(source.id, source.address),
                  node_text(asked.id, asked.address)));
}

// A node that sent a corrupt snapshot would send the same one again, so another node is asked next.
// That node's snapshot may be older, which is harmless if the log continues from it.
//
// The bad source is skipped only once. Otherwise two lagging nodes that both got a corrupt snapshot
// from the third would ask only each other forever. The substitute is picked in rotation, because
// any one peer may have no snapshot.
const Peer& SnapshotReceiver::choose_source(const Peer& wanted, const Membership& members) {
  if (wanted.id != bad_source_) return wanted;
  const std::span<const Peer> peers = members.peers();
  for (size_t tried = 0; tried < peers.size(); ++tried) {
    const Peer& peer = peers[next_other_++ % peers.size()];
    if (!peer.connected || peer.id == wanted.id) continue;
    bad_source_ = {};
    return peer;
  }
  return wanted;
}

void SnapshotReceiver::finish_turn(const Membership& members, base::Slot chosen_upto,
                                   base::Instant now, Effects& fx) {
  if (!is_downloading()) return;
  Download& d = download_;
  const Peer* source = members.find(d.source);
  const bool log_was_faster = d.id != 0 && d.slot <= chosen_upto;
  // Before the first part there is nothing to resume, so don't wait for the source to reconnect.
  if (log_was_faster || source == nullptr || (d.id == 0 && !source->connected)) {
    d = {};
    return;
  }
  if (!source->connected) return;
  if (d.id == 0) {
    if (d.asked != 0) return;
    d.asked = part_bytes_;
    await_part(now);
    return fx.send(d.source, SnapshotFetch{0, 0, part_bytes_});
  }
  const uint64_t window = part_bytes_ * base::kSnapshotPartsInFlight;
  while (d.asked < d.total_bytes && d.asked < d.stored + window) {
    fx.send(d.source, SnapshotFetch{d.id, d.asked, part_bytes_});
    d.asked = std::min(d.asked + part_bytes_, d.total_bytes);
  }
}

bool SnapshotReceiver::on_reply(base::NodeId from, SnapshotReply message, base::Slot chosen_upto,
                                base::Instant now, Effects& fx) {
  Download& d = download_;
  base::SnapshotPart& part = message.part;
  if (d.source != from || d.is_complete || message.asked != d.id) return false;
  if (part.id == 0) {
    // The source no longer has the snapshot being downloaded, so start over. If no download has
    // begun, the source has no snapshot at the moment, and on_tick() triggers a retry.
    if (d.id != 0) start_over(now);
    return false;
  }
  if (!is_plausible_part(part)) return false;
  // P11: a part that was corrupted in transit is requested again. Corruption in the source's file
  // is detected by the driver's check of the complete snapshot.
  if (base::checksum_of(part) != part.checksum && !HF_MUTANT(snapshot_part_unchecked)) {
    fx.error(fmt::format("part of a {} was corrupted in transit", describe()));
    return false;
  }
  if (d.id == 0) {
    if (part.offset != 0) return false;
    if (part.slot <= chosen_upto) {
      // The snapshot is no newer than this node's log. The source's log has all the slots after its
      // snapshot, so fetch the missing slots from that log instead.
      d = {};
      return true;
    }
    d.id = part.id;
    d.slot = part.slot;
    d.total_bytes = part.total_bytes;
    d.asked = part.end();
    fx.info(fmt::format("this node receives a {}: {} bytes", describe(), d.total_bytes));
  }
  if (part.id != d.id || part.slot != d.slot || part.total_bytes != d.total_bytes) return false;
  if (part.offset > d.received && !HF_MUTANT(snapshot_over_gap)) {
    d.part.on_overtaken(now);  // an earlier part is lost or late; on_tick() retries from there
  } else if (part.offset >= d.received) {
    d.received = part.end();
    note_progress(now);
    fx.snapshot_writes.push_back(std::move(part));
  }
  return false;
}

void SnapshotReceiver::on_stored(base::SnapshotId id, uint64_t upto, base::Instant now,
                                 Effects& fx) {
  Download& d = download_;
  // Ignore a late report about an earlier download. The driver writes and checks in order.
  if (id != d.id || d.id == 0 || d.is_complete || upto > d.received) return;
  d.stored = std::max(d.stored, upto);
  note_progress(now);
  if (d.stored < d.total_bytes) return;
  d.is_complete = true;
  fx.snapshot_check = SnapshotCheck{d.id, d.slot};
}

void SnapshotReceiver::on_refused(base::SnapshotId id, const std::string& why, base::Instant now,
                                  Effects& fx) {
  if (id != download_.id || id == 0) return;
  fx.error(fmt::format("a {} can't be used: {}", describe(), why));
  // Back off after repeated failures: each download may be gigabytes, and it is possible that every
  // node's snapshot is corrupt.
  if (++refusals_ > 1 && !HF_MUTANT(unusable_asked_for_again)) {
    paused_until_ = now + election_ * kReceiverPatience;
  }
  bad_source_ = download_.source;
  download_ = {};
}

bool SnapshotReceiver::on_checked(base::SnapshotId id, base::Slot applied) {
  if (id != download_.id || !download_.is_complete) return false;
  if (download_.slot > applied) return true;
  download_ = {};  // this node has caught up from another node's log in the meantime
  return false;
}

void SnapshotReceiver::on_installed(Effects& fx) {
  fx.info(fmt::format("installed a {}", describe()));
  installed_ = download_.slot;
  bad_source_ = {};
  refusals_ = 0;
  download_ = {};
}

void SnapshotReceiver::on_slow_link(base::NodeId peer, base::Instant until) {
  if (download_.source == peer) download_.give_up_at = std::max(download_.give_up_at, until);
}

// If the source has restarted, download from the beginning: its new snapshot file may have
// different pages, even for the same slot.
void SnapshotReceiver::on_peer_restarted(base::NodeId peer, base::Instant now) {
  if (download_.source == peer && download_.id != 0 && !download_.is_complete) start_over(now);
}

void SnapshotReceiver::on_tick(const Membership& members, base::Instant now, Effects& fx) {
  if (!is_downloading()) return;
  if (now >= download_.give_up_at) {
    fx.warn(fmt::format("abandoned a {}: the transfer stalled", describe()));
    download_ = {};
  } else if (download_.part.is_lost(members.find(download_.source), now, fx)) {
    download_.asked = download_.received;
    await_part(now);
  }
}

base::Instant SnapshotReceiver::next_tick() const {
  if (!is_downloading()) return base::kNever;
  return std::min(download_.part.next_tick(), download_.give_up_at);
}

void SnapshotReceiver::start_over(base::Instant now) {
  download_ = {.source = download_.source, .give_up_at = download_.give_up_at};
  await_part(now);
}

void SnapshotReceiver::await_part(base::Instant now) {
  download_.part = AwaitedReply(now, heartbeat_, kPartHeartbeats);
}

void SnapshotReceiver::note_progress(base::Instant now) {
  await_part(now);
  download_.give_up_at = now + election_ * kReceiverPatience;
}

std::string SnapshotReceiver::describe() const {
  return fmt::format("snapshot of slot {} from node {}", download_.slot.value,
                     download_.source.value);
}

void SnapshotReceiver::check_invariants() const {
  HF_ASSERT(download_.stored <= download_.received);
  HF_ASSERT(!download_.install_write || download_.is_complete);
}

}  // namespace holdfast::paxos
