#include "lockcore/locks/digest.h"

#include <cstring>
#include <string>
#include <string_view>

#include "lockcore/base/checksum.h"
#include "lockcore/base/mutant.h"

namespace holdfast::locks {
namespace {

// Gathers fields as bytes, each text with its length before it, and hashes them in pieces.
class Digest {
 public:
  explicit Digest(uint64_t start) : sum_(start), bytes_(kFirst, '\0') {}

  Digest& operator<<(uint64_t number) {
    make_room(sizeof(number));
    std::memcpy(bytes_.data() + size_, &number, sizeof(number));
    size_ += sizeof(number);
    return *this;
  }
  template <class Tag>
  Digest& operator<<(base::Id<Tag> id) {
    return *this << id.value;
  }
  Digest& operator<<(std::string_view text) {
    *this << text.size();
    make_room(text.size());
    if (!text.empty()) std::memcpy(bytes_.data() + size_, text.data(), text.size());
    size_ += text.size();
    if (size_ > kPiece) fold();
    return *this;
  }
  Digest& operator<<(const base::Owner& owner) {
    return *this << owner.host << owner.pid << owner.boot_id << owner.program << owner.user
                 << owner.reason << owner.version << owner.started_at_ms;
  }
  uint64_t finish() {
    fold();
    return sum_;
  }

 private:
  static constexpr size_t kPiece = 16 * 1024;
  static constexpr size_t kFirst = 2 * 1024;  // most states of tests need no more

  void make_room(size_t size) {
    if (bytes_.size() - size_ < size) bytes_.resize(2 * (size_ + size));
  }
  void fold() {
    sum_ = base::checksum(bytes_.data(), size_, sum_);
    size_ = 0;
  }

  uint64_t sum_;
  size_t size_ = 0;  // of bytes_, so much is gathered
  std::string bytes_;
};

void add(Digest& d, uint64_t rows) {
  d << rows;
}

void add(Digest& d, const base::MetaRow* meta) {
  d << meta->applied << meta->revision << meta->cell_time_ms << meta->wall_ms
    << meta->config_version << meta->leader.round << meta->leader.node << meta->event_digest
    << meta->sequence_floor;
}

void add(Digest& d, const base::LeaseRow* row) {
  d << row->id << row->client << row->ttl_ms << row->lock_delay_ms << row->secret
    << row->opened_wall_ms << *row->owner << row->left_ms << row->adopted
    << uint64_t{row->drop_on_disconnect};
  if (row->needs_level_3()) d << row->ended << row->losses << row->caller;
}

void add(Digest& d, const base::LockRow* row) {
  d << row->name << row->revision << static_cast<uint64_t>(row->kind) << row->capacity
    << row->delay_until_ms << row->delay_blocks << row->delay_permits;
  if (row->backlog) d << uint64_t{1};  // else as in releases that don't know it
}

void add(Digest& d, const base::HoldRow* row) {
  d << row->token << row->lock << row->lease << row->holder << row->agent
    << static_cast<uint64_t>(row->mode) << row->permits << row->acquired_wall_ms
    << row->acquired_cell_ms << row->number << row->reason << row->value;
}

void add(Digest& d, const base::WaiterRow* row) {
  d << row->queued << row->lock << row->lease << row->holder << row->agent
    << static_cast<uint64_t>(row->mode) << row->permits << row->since_wall_ms << row->since_cell_ms
    << row->client << row->number << row->reason << row->converts << row->value;
}

void add(Digest& d, const base::ClientRow* row) {
  d << row->id << row->lowest_unanswered << row->last_use_cell_ms << row->ttl_ms
    << row->acked.size();
  for (const auto& [first, last] : row->acked) d << first << last;
}

void add(Digest& d, const base::AnswerRow* row) {
  d << row->key.client << row->key.number << row->answer;
}

void add(Digest& d, const base::Config* config) {
  d << config->version << config->level << config->members.size();
  for (const base::Member& member : config->members) {
    d << member.id << member.incarnation << member.address << uint64_t{member.voter};
  }
  d << config->removed.size();
  for (const base::NodeId removed : config->removed) d << removed;
}

void add(Digest& d, const base::KeyRow* row) {
  d << row->key << row->value << row->create << row->revision << row->version << row->lease;
}

void add(Digest& d, const base::SequenceRow* row) {
  d << row->prefix << row->last << row->revision;
}

void add(Digest& d, const base::PolicyRow* row) {
  d << static_cast<uint64_t>(row->key.kind) << row->key.name << row->limits.leases
    << row->limits.locks << row->limits.waiters << row->limits.bytes << row->reason << row->by
    << row->since_wall_ms;
}

template <class Row>
void add(Digest& d, const std::vector<Row>& table) {
  add(d, table.size());
  for (const Row& row : table) add(d, &row);
}

}  // namespace

uint64_t chain_event(uint64_t digest, const base::EventRow& event) {
  // Every event pays for this: a few hashes, no allocation.
  const uint64_t fields[] = {event.revision.value,
                             static_cast<uint64_t>(event.type),
                             event.token.value,
                             event.lease.value,
                             event.at_wall_ms,
                             event.at_cell_ms,
                             static_cast<uint64_t>(event.mode),
                             event.permits,
                             event.waited_ms,
                             event.held_ms,
                             base::checksum(std::string_view(event.cause)),
                             event.note.empty() ? 0 : base::checksum(event.note),
                             event.value.empty() ? 0 : base::checksum(event.value)};
  return base::checksum(fields, sizeof(fields), base::checksum(event.name, digest));
}

uint64_t digest_of(const base::StateRows& rows) {
  Digest d(0);
  add(d, &rows.meta);
  add(d, rows.leases);
  add(d, rows.locks);
  add(d, rows.holds);
  add(d, rows.waiters);
  add(d, rows.clients);
  add(d, rows.answers);
  add(d, &rows.config);
  if (!HF_MUTANT(digest_without_keys)) add(d, rows.keys);
  add(d, rows.sequences);
  add(d, rows.policies);
  return d.finish();
}

uint64_t digest_of_pieces(const std::function<void(const TakePiece&)>& read) {
  Digest d(0);
  read([&d](base::StatePiece piece) { std::visit([&d](auto each) { add(d, each); }, piece); });
  return d.finish();
}

}  // namespace holdfast::locks
