// The format of state.db, and the rows that only the store knows, with their columns.
// base/row_fields.h has those of the replicated state, and explains the lists.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "lockcore/base/row_fields.h"
#include "lockcore/store/data_dir.h"

namespace holdfast::store {

inline constexpr FormatVersion kStateVersions[] = {
    {9, base::kFirstLevel},          {10, base::kBoundedWorkLevel}, {11, base::kRulesLevel},
    {12, base::kPermitNumbersLevel}, {13, base::kEndNotesLevel},    {14, base::kForcedWaitLevel}};
static_assert(kStateVersions[std::size(kStateVersions) - 1].since == base::kFeatureLevel,
              "a new feature level needs a new version: else an older release drops its columns");
inline constexpr FileFormat kStateFormat{"state database", 0x48465354 /* HFST */, kStateVersions};

// The one row of `meta`.
struct StateMeta {
  uint64_t id = 1;
  base::Incarnation incarnation;  // of the log.db beside it
  base::MetaRow row;
  uint64_t events = 0;       // rows of table `event`
  uint64_t event_bytes = 0;  // of names, notes and values in it
  base::Revision pruned;     // no event at or below it is there any more
  // Of the configuration.
  base::FeatureLevel level = base::kFirstLevel;
};

// The one row of `cell`: it lets a backup name its cell. An older release leaves the table alone.
struct CellRow {
  uint64_t id = 1;
  base::CellId cell;
};

// Who made events. Kept beside them once: a million events have few owners.
struct EventOwnerRow {
  uint64_t id = 0;            // base::hash_of(), never 0
  base::Revision last_event;  // the newest that names it: it goes with that one
  std::shared_ptr<const base::Owner> owner;
};

// An event as it is in the table: its owner and its cause are kept elsewhere.
struct StoredEvent {
  base::EventRow row;
  uint64_t owner = 0;  // of table event_owner; 0: nobody
  std::string cause;
};

// A member of the cell, or a former one, whose id is all that is kept. Empty: as founded.
struct MemberRow {
  base::Member member;
  std::string role;
};
inline constexpr const char* kVoter = "voter";
inline constexpr const char* kLearner = "learner";
inline constexpr const char* kRemoved = "removed";

}  // namespace holdfast::store

namespace holdfast::base {

template <>
struct Table<store::StateMeta> {
  static constexpr const char* kName = "meta";
  template <class V, class R>
  static void visit(V& visitor, R& meta) {
    visitor("id", meta.id);
    visitor("incarnation", meta.incarnation);
    Table<MetaRow>::visit(visitor, meta.row);
    visitor("events", meta.events);
    visitor("event_bytes", meta.event_bytes);
    visitor("events_pruned", meta.pruned);
    visitor("level", meta.level);
  }
};

template <>
struct Table<store::CellRow> {
  static constexpr const char* kName = "cell";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("id", row.id);
    visitor("cell", row.cell);
  }
};

template <>
struct Table<store::EventOwnerRow> {
  static constexpr const char* kName = "event_owner";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("owner", row.id);
    visitor("last_event", row.last_event);
    visitor.owner(row.owner);
  }
};

template <>
struct Table<store::StoredEvent> {
  static constexpr const char* kName = "event";
  template <class V, class R>
  static void visit(V& visitor, R& event) {
    visitor("revision", event.row.revision);
    visitor("type", event.row.type);
    visitor("name", event.row.name);
    visitor("token", event.row.token);
    visitor("lease", event.row.lease);
    visitor("owner", event.owner);
    visitor("cause", event.cause);
    visitor("mode", event.row.mode);
    visitor("permits", event.row.permits);
    visitor("waited_ms", event.row.waited_ms);
    visitor("held_ms", event.row.held_ms);
    visitor("note", event.row.note);
    visitor("value", Blob{event.row.value});
    visitor("at_ms", event.row.at_wall_ms);
    visitor("cell_ms", event.row.at_cell_ms);
    visitor.added(kPermitNumbersLevel, "permit_numbers", event.row.permit_numbers);
  }
};

template <>
struct Table<store::MemberRow> {
  static constexpr const char* kName = "member";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("node", row.member.id);
    visitor("incarnation", row.member.incarnation);
    visitor("address", row.member.address);
    visitor("role", row.role);
  }
};

}  // namespace holdfast::base
