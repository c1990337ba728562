// Limits of connections and peer links (G10). Those of requests are in
// lockcore/base/limits.h.
#pragma once

#include <cstddef>
#include <cstdint>

#include "lockcore/base/limits.h"

namespace holdfast::rpc {

// What an RPC message adds to the structs inside it: its own envelope, pointers, padding.
constexpr size_t kEnvelopeBytes = 64 * 1024;

// One message as it lies on the wire. A stranger's message may be as large as a client's request;
// a connection may send what peers send once its hello was admitted.
constexpr size_t kMaxStrangerFrameBytes = base::kMaxMessageBytes + kEnvelopeBytes;
constexpr size_t kMaxPeerFrameBytes = base::kMaxPeerMessageBytes + kEnvelopeBytes;
// Reading a struct twice counts twice, so this is larger than a frame.
constexpr size_t kTraversalBytes = 4 * kMaxPeerFrameBytes;
constexpr int kNestingLimit = 32;

// Calls of one connection that are not answered yet, in bytes of their messages. When it is reached
// nothing more is read from that connection, renewals included: it must be far above what a client
// with many waiting acquires needs (about 250 bytes each).
constexpr size_t kMaxUnansweredCallBytes = 16 * 1024 * 1024;
// A connection may have more in told commands while all connections together have less than this.
constexpr size_t kSpareToldBytes = base::kMaxPendingBytes / 4;
// Calls of one connection whose Finish has not come, whether they wait or were answered. Whoever
// has more is hung up on.
constexpr size_t kMaxOpenCalls = 16'384;

// Session calls: how many one list may have, and how long a queued acquire may wait.
constexpr size_t kMaxSessionCalls = 128;
constexpr int64_t kMaxSessionWaitMs = 60'000;
// Once the results of one list reach either size, further results are left out.
constexpr size_t kMaxSessionResultBytes = 1024 * 1024;
constexpr size_t kMaxSessionResultHolds = 8192;
// Large responses of commands that one connection's lists keep until they have finished.
constexpr size_t kMaxKeptAnswerBytes = 4 * 1024 * 1024;

// Bytes read ahead of what was asked for, and read at once.
constexpr size_t kReadAheadBytes = 64 * 1024;
// Below this many queued bytes a write counts as done at once; above it, when they have gone.
constexpr size_t kWriteWatermarkBytes = 256 * 1024;
// A server reads no further request from a connection with more queued bytes, until it has read its
// answers. Listings and watches alone stay below this, so they don't keep a renewal unread.
constexpr size_t kMaxUnreadAnswerBytes = 2 * kWriteWatermarkBytes + kMaxStrangerFrameBytes;
// A connection with more queued bytes than this doesn't read, and is closed.
constexpr size_t kMaxQueuedBytes = 8 * 1024 * 1024;

// Connections of one process, and how long one may stay silent before its first message.
constexpr size_t kMaxConnections = 20'000;
// Above them, so many more are let in for long enough to say that they are a peer: clients that
// fill all places must not part the cell's nodes.
constexpr size_t kPlacesForPeers = 64;
constexpr int64_t kPeersOnlyTimeoutMs = 1'000;
constexpr int64_t kFirstMessageTimeoutMs = 10'000;
// Connections that a node relays for one client to one member: an overdue one, its successor, and
// one for a second address of that member.
constexpr size_t kMaxRelayedPerMember = 3;
// Connections accepted in one turn of the loop: the others' turn comes in between.
constexpr int kAcceptsPerTurn = 64;
constexpr int64_t kAcceptPauseMs = 200;  // after running out of descriptors

// Status calls: answered in one turn of the loop, waiting for one connection, and for how long.
constexpr size_t kStatusesPerTurn = 64;
constexpr size_t kMaxWaitingStatuses = 16;
constexpr int64_t kMaxStatusWaitMs = 60'000;

// TLS. A record has at most 16 KiB; a handshake, at most this much from the other side.
constexpr size_t kMaxHandshakeBytes = 48 * 1024;
constexpr long kMaxCertificateChainBytes = 24 * 1024;
constexpr int kMaxIntermediateCas = 4;
constexpr size_t kMaxCertificateNameBytes = 64;  // of its CN, and of each O
constexpr size_t kMaxCertificateGroups = 32;
constexpr long kMaxPemFileBytes = 1024 * 1024;

constexpr int64_t kStallMs = 50;  // a turn of the loop that takes so long counts as a stall

// A silent host of a client is noticed within about a minute, of a peer within a few seconds.
constexpr int kClientKeepaliveIdleS = 30;
constexpr int kClientKeepaliveIntervalS = 10;
constexpr int kPeerKeepaliveIdleS = 1;
constexpr int kPeerKeepaliveIntervalS = 1;
constexpr int kKeepaliveProbes = 3;
constexpr int kClientUserTimeoutMs = 60'000;
constexpr int kPeerUserTimeoutMs = 4'000;

// A resolver asks its second server after 5 s, and each of three twice. A name that was known is
// waited for only as long as a working server takes.
constexpr int64_t kLookupTimeoutMs = 30'000;
constexpr int64_t kLookupAgainMs = 100;
// Of a name's addresses the next one is dialled when the one before has been silent so long.
constexpr int64_t kNextAddressMs = 250;

// Links to peers: what may wait to be sent to one peer; beyond it messages are dropped and counted.
constexpr size_t kMaxQueuedDeliveryBytes = 8 * 1024 * 1024;
constexpr unsigned kMaxMessagesPerDelivery = 4096;
// Bytes on their way to a peer, which a heartbeat can't pass.
constexpr size_t kMinPeerWindowBytes = 16 * 1024;
constexpr size_t kMaxPeerWindowBytes = 4 * 1024 * 1024;
constexpr int64_t kDialTimeoutMs = 2'000;
constexpr int64_t kHelloTimeoutMs = 5'000;
constexpr int64_t kMinRedialMs = 20;
constexpr int64_t kMaxRedialMs = 1'000;
// Each text of a hello or a refusal: far above what the longest list of a cell takes.
constexpr size_t kMaxHelloTextBytes = 16 * 1024;

static_assert(kMaxStrangerFrameBytes < kMaxPeerFrameBytes);
static_assert(kMaxPeerFrameBytes <= kMaxQueuedBytes, "one message must fit the queue");
static_assert(kMaxPeerFrameBytes <= kMaxQueuedDeliveryBytes);
static_assert(kMaxUnreadAnswerBytes < kMaxQueuedBytes);
// The last result of a list has a page of holds, and a response that is smaller than a page.
static_assert(kMaxSessionResultBytes + 2 * base::kMaxMessageBytes < base::kMaxPeerMessageBytes);

}  // namespace holdfast::rpc
