// The answers of the replicated state machine, as plain structs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "lockcore/base/error.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/base/value.h"

namespace holdfast::locks {

struct ClientRegistered {
  base::ClientId client;
  bool operator==(const ClientRegistered&) const = default;
};
struct LeaseOpened {
  base::LeaseId lease;
  uint64_t ttl_ms = 0;
  std::string secret;
  bool drop_on_disconnect = false;
  bool operator==(const LeaseOpened&) const = default;
};
struct Granted {
  std::vector<base::Token> tokens;  // one per requested lock, in that order
  // One list for each token, or no list at all if no hold has numbers (M4).
  std::vector<std::vector<uint32_t>> permit_numbers = {};

  void add(base::Token token, const std::vector<uint32_t>& numbers) {
    tokens.push_back(token);
    if (numbers.empty() && permit_numbers.empty()) return;
    permit_numbers.resize(tokens.size());
    permit_numbers.back() = numbers;
  }
  bool operator==(const Granted&) const = default;
};
struct Done {
  base::Revision revision;
  bool operator==(const Done&) const = default;
};
// CancelWait found nothing granted: the target can't be granted any more.
struct WaitCancelled {
  bool operator==(const WaitCancelled&) const = default;
};

// The result of the operation at the same place. After a put, `row` has no value, and has a key
// only if the put was sequential: the client knows the rest.
struct OpResult {
  enum class Kind : uint8_t { kNone, kFound, kStored, kDeleted, kNotDeleted };
  Kind kind = Kind::kNone;
  base::KeyRow row;  // of kFound and kStored
  bool operator==(const OpResult&) const = default;
};
struct TxnDone {
  bool succeeded = false;   // `then` was done
  base::Revision revision;  // of the state after it
  std::vector<OpResult> results;
  bool operator==(const TxnDone&) const = default;
};

struct Answer : std::variant<ClientRegistered, LeaseOpened, Granted, Done, WaitCancelled, TxnDone,
                             base::Error> {
  HF_DECLARE_VALUE(Answer);
};

// As the state keeps it for retries (G7). The digest covers these bytes, so they never change.
std::string encode_answer(const Answer& answer);
std::optional<Answer> decode_answer(std::string_view bytes);

// The size of the keys and values in an answer; 0 for all but TxnDone.
size_t answer_bytes(const Answer& answer);

}  // namespace holdfast::locks
