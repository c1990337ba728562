// The JSON of the results that both `lockctl -o json` and the HTTP API show. lockctl(1) and
// daemon/http/openapi.json describe the fields.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "rpc/json/writer.h"
#include "rpc/results/results.h"

namespace holdfast::rpc {

// Each overload writes fields into an object that the caller has opened, and leaves it open.
// `estimates` has the estimated remaining wait of each waiter.
void write_fields(JsonWriter& out, const LockInfo& lock,
                  const std::vector<std::optional<milliseconds>>& estimates = {});
void write_fields(JsonWriter& out, const LeaseInfo& lease);
void write_fields(JsonWriter& out, const Owner& owner);
void write_fields(JsonWriter& out, const Event& event);
void write_fields(JsonWriter& out, const Why& why);
void write_fields(JsonWriter& out, const KeyValue& pair);
void write_fields(JsonWriter& out, const TxnResult& result);
void write_fields(JsonWriter& out, const Drain& drain);
void write_fields(JsonWriter& out, const Quota& quota);
void write_fields(JsonWriter& out, const Capacity& capacity);
void write_fields(JsonWriter& out, const Identity& identity);
void write_fields(JsonWriter& out, const CellStatus& status);
// Writes the status in the form that `lockctl members` shows.
void write_members(JsonWriter& out, const CellStatus& status);

template <class Result>
void write_object(JsonWriter& out, JsonName name, const Result& result) {
  write_fields(out.begin_object(name), result);
  out.end_object();
}

// Writes the field "value" if the bytes are valid UTF-8, and "valueBase64" otherwise.
void write_value(JsonWriter& out, const std::string& value);
// Writes the field "permitNumbers", or nothing if `numbers` is empty.
void write_permit_numbers(JsonWriter& out, const std::vector<uint32_t>& numbers);
// Writes the field "holds": [{"lock":...,"token":...}].
void write_holds(JsonWriter& out, const std::vector<std::pair<std::string, uint64_t>>& holds);
// Writes the field "error": {"code":...,"message":...}, with one more field for each detail.
void write_error(JsonWriter& out, std::string_view code, std::string_view message,
                 const std::vector<std::pair<std::string, std::string>>& detail);

std::string hex_digits(uint64_t number);  // zero-padded to 16 digits
// The active leader's id, 0 if there is none.
uint64_t leader_of(const CellStatus& status);

}  // namespace holdfast::rpc
