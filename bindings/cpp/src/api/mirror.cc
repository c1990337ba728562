#include "bindings/cpp/src/api/mirror.h"

#include <algorithm>
#include <utility>

#include "bindings/cpp/src/api/reading.h"
#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"

namespace holdfast::detail {

namespace {

// Approximately what a key takes in a page, in addition to its name and value.
constexpr size_t kListedKeyBytes = 64;

size_t listed_bytes(const KeyValue& pair) {
  return kListedKeyBytes + pair.key.size() + pair.value.size();
}

// After a restart, all of a node's watches read its record at the same time.
bool is_record_busy(const Failure& failure) {
  return failure.code == Code::resource_exhausted && !failure.detail.empty() &&
         failure.detail.front().second == "recordReads";
}

}  // namespace

Mirror::Mirror(Engine& engine, std::string prefix, const ReadOptions& options, Use use)
    : engine_(engine),
      prefix_(std::move(prefix)),
      stale_(options.stale),
      anywhere_(options.anywhere),
      use_(use),
      sizer_(use == Use::kObserver ? std::make_shared<client::PageSizer>() : nullptr) {}

void Mirror::update(Finished done) {
  HF_ASSERT(!is_updating());
  done_ = std::move(done);
  read_page();
}

void Mirror::close() {
  is_closed_ = true;
  if (call_ == 0) return;
  engine_.with_core([this](Core& core, Instant now, Effects& fx) { core.cancel(call_, now, fx); });
}

std::vector<KeyValue> Mirror::take_keys() {
  std::vector<KeyValue> taken;
  taken.reserve(keys_.size());
  while (!keys_.empty()) taken.push_back(std::move(keys_.extract(keys_.begin()).value()));
  return taken;
}

std::optional<std::vector<KeyChange>> Mirror::take_changes() {
  std::vector<KeyChange> changes;
  for (const auto& [name, before] : std::exchange(reported_, {})) {
    const auto found = keys_.find(name);
    std::optional<KeyValue> current;
    if (found != keys_.end()) current = *found;
    if (current != before) changes.push_back({name, std::move(current)});
  }
  const bool is_first = !std::exchange(has_reported_, true);
  if (changes.empty() && !is_first) return std::nullopt;
  return changes;
}

// -- requests -------------------------------------------------------------------------------------

void Mirror::read_page() {
  if (is_closed_ || engine_.stopping()) {
    const Error closed = to_error(client::cell_closed());
    return finish(&closed);
  }
  if (has_switched_cells()) start_over();
  const Ref ref = engine_.expect([self = shared_from_this()](Outcome&& outcome) {
    self->call_ = 0;
    if (auto* keys = std::get_if<client::KeysPage>(&outcome)) {
      self->on_keys(std::move(*keys));
    } else if (auto* events = std::get_if<client::EventsResponse>(&outcome)) {
      self->on_events(std::move(*events));
    } else {
      return self->on_failure(std::get<Failure>(outcome));
    }
    self->is_in_outage_ = false;
    self->phase_ == Phase::kConsistent ? self->finish(nullptr) : self->read_page();
  });
  engine_.with_core([&](Core& core, Instant now, Effects& fx) {
    call_ = core.read(ref, next_request(), now, fx);
  });
}

client::RepeatableRequest Mirror::next_request() const {
  if (phase_ == Phase::kListing) {
    return client::KeysRequest{prefix_, keys_.empty() ? "" : keys_.rbegin()->key,
                               base::kMaxListedRows, stale_, anywhere_};
  }
  // Only a consistent copy waits, because no event before the target may match the prefix.
  const bool waits = phase_ == Phase::kConsistent;
  return client::EventsRequest{.query = {.name = prefix_, .after = cursor_},
                               .wait_ms = waits ? kPollMs : 0,
                               .stale = waits || stale_ || anywhere_,
                               .sizer = sizer_};
}

void Mirror::on_failure(const Failure& failure) {
  if (failure.code == Code::compacted) {
    start_over();
  } else if (use_ == Use::kObserver && is_outage(failure.code)) {
    // The cause may be a wrong setting, which nothing else would report.
    if (!std::exchange(is_in_outage_, true)) {
      engine_.log().write(LogLevel::warning, "an observer of keys is waiting: " + failure.message);
    }
  } else if (!is_record_busy(failure)) {
    const Error error = to_error(failure);
    return finish(&error);
  }
  if (engine_.stopping()) return read_page();  // no alarm would fire
  engine_.call_at(rpc::boottime_now() + kRereadPause,
                  [self = shared_from_this()] { self->read_page(); });
}

void Mirror::on_keys(client::KeysPage page) {
  if (keys_.empty()) {
    cell_id_ = engine_.core().router().cell_id();
    rules_version_ = page.rules_version;
    cursor_ = page.as_of.revision;
  } else if (!continues_copy(page.rules_version) || page.as_of.revision < target_) {
    return start_over();  // a stale page can come from a node that lags behind the previous one
  }
  target_ = page.as_of.revision;
  age_ms_ = std::max(age_ms_, page.as_of.age_ms);
  for (KeyValue& pair : page.keys) insert(std::move(pair));
  if (page.more && !page.keys.empty()) return;
  phase_ = cursor_ < target_ ? Phase::kReplaying : Phase::kConsistent;
}

void Mirror::on_events(client::EventsResponse page) {
  // A poll from a new cell's cursor 0 omits compacted events without an error.
  if (!continues_copy(page.rules_version) || page.revision < target_ || cursor_ == 0) {
    return start_over();
  }
  if (phase_ == Phase::kConsistent) {
    phase_ = Phase::kCatchingUp;
    target_ = page.revision;
    backlog_bytes_ = 0;
  }
  backlog_bytes_ += client::page_bytes(page);
  cursor_ = std::min(page.upto, target_);
  for (Event& event : page.events) {
    if (event.revision <= cursor_) apply(std::move(event));
  }
  if (cursor_ == target_) {
    phase_ = Phase::kConsistent;
  } else if (phase_ == Phase::kCatchingUp && backlog_bytes_ > key_bytes_) {
    start_over();  // not during a replay, because a busy prefix would then never be listed
  }
}

void Mirror::finish(const Error* error) {
  std::exchange(done_, nullptr)(error);
}

// -- the copy -------------------------------------------------------------------------------------

bool Mirror::has_switched_cells() const {
  return cell_id_ != engine_.core().router().cell_id();
}

bool Mirror::continues_copy(uint64_t rules_version) const {
  return rules_version == rules_version_ && !has_switched_cells();
}

void Mirror::start_over() {
  while (!keys_.empty()) erase(keys_.begin());
  phase_ = Phase::kListing;
  age_ms_ = 0;
}

void Mirror::apply(Event event) {
  const bool is_put = event.type == "put";
  if (!is_put && event.type != "delete") return;  // locks have events under the same prefix
  uint64_t create_revision = event.revision;
  uint64_t version = 1;
  if (const auto found = keys_.find(event.name); found != keys_.end()) {
    if (found->revision >= event.revision) return;  // its page of keys was read after the event
    create_revision = found->create_revision;
    version = found->version + 1;
    erase(found);
  }
  if (!is_put) return;
  insert({std::move(event.name), std::move(event.value), create_revision, event.revision, version,
          std::move(event.lease)});
}

void Mirror::insert(KeyValue pair) {
  key_bytes_ += listed_bytes(pair);
  if (use_ == Use::kObserver) reported_.try_emplace(pair.key);
  keys_.insert(keys_.end(), std::move(pair));
}

void Mirror::erase(Keys::iterator at) {
  key_bytes_ -= listed_bytes(*at);
  KeyValue pair = std::move(keys_.extract(at).value());
  if (use_ != Use::kObserver) return;
  std::string name = pair.key;
  reported_.try_emplace(std::move(name), std::move(pair));
}

}  // namespace holdfast::detail
