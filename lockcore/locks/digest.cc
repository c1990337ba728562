#include "lockcore/locks/digest.h"

#include <cstring>
#include <string>
#include <string_view>
#include <type_traits>

#include "lockcore/base/checksum.h"
#include "lockcore/base/mutant.h"
#include "lockcore/base/row_fields.h"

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
  template <class Enum>
  requires std::is_enum_v<Enum> Digest& operator<<(Enum value) {
    return *this << static_cast<uint64_t>(value);
  }
  Digest& operator<<(base::Blob<const std::string> blob) { return *this << blob.bytes; }
  Digest& operator<<(base::ProvenName<const std::string> proven) { return *this << proven.name; }
  Digest& operator<<(const std::pair<uint64_t, uint64_t>& range) {
    return *this << range.first << range.second;
  }
  template <class Element>
  Digest& operator<<(const std::vector<Element>& list) {
    *this << list.size();
    for (const Element& element : list) *this << element;
    return *this;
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

// One walk over a row's fields (base/row_fields.h). It digests the fields of one part of the row.
struct RowPart {
  enum class Kind : uint8_t { kFirst, kLast, kAdded };
  Digest& digest;
  Kind kind = Kind::kFirst;
  base::FeatureLevel level = {};  // of kAdded

  void operator()(const char*, const auto& field) {
    if (kind == Kind::kFirst) digest << field;
  }
  void digested_last(const char*, const auto& field) {
    if (kind == Kind::kLast) digest << field;
  }
  void owner(const std::shared_ptr<const base::Owner>& owner) {
    base::OwnerColumns::visit(*this, *owner);
  }
  void added(base::FeatureLevel since, const char*, const auto& field) {
    if (kind == Kind::kAdded && since == level) digest << field;
  }
};

// A row has the digest of the oldest release that knows all it says, so mixed cells can be
// compared.
template <class Row>
void add(Digest& d, const Row* row) {
  const auto add_part = [row](RowPart part) { base::Table<Row>::visit(part, *row); };
  add_part({d, RowPart::Kind::kFirst});
  add_part({d, RowPart::Kind::kLast});
  const base::FeatureLevel newest = base::LevelOfRow::of(*row);
  for (auto level = base::kFirstLevel.next(); level <= newest; level = level.next()) {
    add_part({d, RowPart::Kind::kAdded, level});
  }
}

void add(Digest& d, const base::Config* config) {
  d << config->version << config->level << config->members.size();
  for (const base::Member& member : config->members) {
    d << member.id << member.incarnation << member.address << uint64_t{member.voter};
  }
  d << config->removed.size();
  for (const base::NodeId removed : config->removed) d << removed;
}

template <class Row>
void add(Digest& d, const std::vector<Row>& table) {
  add(d, table.size());
  for (const Row& row : table) add(d, &row);
}

}  // namespace

uint64_t chain_event(uint64_t digest, const base::EventRow& event) {
  // Every event pays for this: a few hashes, no allocation. A new field doesn't compile until it
  // is named here. The lease stands for its owner.
  const auto& [revision, type, name, token, lease, owner, cause, at_wall_ms, at_cell_ms, mode,
               permits, waited_ms, held_ms, note, value, permit_numbers, not_stored] = event;
  // Left out while there are none, as older releases leave them out.
  if (!permit_numbers.empty()) {
    digest =
        base::checksum(permit_numbers.data(), permit_numbers.size() * sizeof(uint32_t), digest);
  }
  const uint64_t fields[] = {revision.value,
                             static_cast<uint64_t>(type),
                             token.value,
                             lease.value,
                             at_wall_ms,
                             at_cell_ms,
                             static_cast<uint64_t>(mode),
                             permits,
                             waited_ms,
                             held_ms,
                             base::checksum(std::string_view(cause)),
                             note.empty() ? 0 : base::checksum(note),
                             value.empty() ? 0 : base::checksum(value)};
  return base::checksum(fields, sizeof(fields), base::checksum(name, digest));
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
  if (!rows.rules.empty()) add(d, rows.rules);
  if (!rows.forced_holds.empty()) add(d, rows.forced_holds);
  return d.finish();
}

uint64_t digest_of_pieces(const std::function<void(const TakePiece&)>& read) {
  Digest d(0);
  read([&d](base::StatePiece piece) { std::visit([&d](auto each) { add(d, each); }, piece); });
  return d.finish();
}

}  // namespace holdfast::locks
