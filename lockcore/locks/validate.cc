#include "lockcore/locks/validate.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "lockcore/base/limits.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {
namespace {

// The bytes of the well-formed sequence at the start of `text`; 0: there is none.
size_t utf8_length(std::string_view text) {
  const auto byte = [&](size_t i) { return static_cast<uint8_t>(text[i]); };
  const auto continues = [&](size_t i) { return i < text.size() && (byte(i) & 0xC0) == 0x80; };
  const uint8_t first = byte(0);
  if (first < 0x80) return 1;
  if (first < 0xC2) return 0;  // a continuation, or an overlong form of ASCII
  if (!continues(1)) return 0;
  if (first < 0xE0) return 2;
  if (!continues(2)) return 0;
  const uint8_t second = byte(1);
  if (first < 0xF0) {
    if (first == 0xE0 && second < 0xA0) return 0;   // overlong
    if (first == 0xED && second >= 0xA0) return 0;  // a surrogate
    return 3;
  }
  if (!continues(3)) return 0;
  if (first == 0xF0 && second < 0x90) return 0;   // overlong
  if (first == 0xF4 && second >= 0x90) return 0;  // above U+10FFFF
  return first > 0xF4 ? 0 : 4;
}

// Printable ASCII without an empty path part.
bool is_plain_name(std::string_view name) {
  char before = '/';
  for (const char c : name) {
    if (c < ' ' || c > '~' || (c == '/' && before == '/')) return false;
    before = c;
  }
  return before != '/';
}

}  // namespace

// C0, DEL and C1: they would play tricks on terminals.
bool has_control_character(std::string_view text) {
  for (size_t i = 0; i < text.size(); ++i) {
    const auto c = static_cast<uint8_t>(text[i]);
    if (c < 0x20 || c == 0x7F) return true;
    // U+0080 to U+009F are C2 80 to C2 9F.
    if (c == 0xC2 && static_cast<uint8_t>(text[i + 1]) < 0xA0) return true;
  }
  return false;
}

bool is_utf8(std::string_view text) {
  if (std::ranges::all_of(text, [](char c) { return static_cast<uint8_t>(c) < 0x80; })) return true;
  while (!text.empty()) {
    const size_t length = utf8_length(text);
    if (length == 0) return false;
    text.remove_prefix(length);
  }
  return true;
}

Refusal validate_text(std::string_view what, std::string_view text, size_t limit) {
  if (text.size() > limit) {
    return invalid("the " + std::string(what) + " has " + std::to_string(text.size()) +
                   " bytes; at most " + std::to_string(limit) + " are allowed");
  }
  if (!is_utf8(text)) return invalid("the " + std::string(what) + " is not valid UTF-8");
  return std::nullopt;
}

Refusal validate_name(std::string_view name) {
  // Every node checks the name of every command. Most need one pass instead of three.
  if (name.size() <= base::kMaxNameBytes && is_plain_name(name)) return std::nullopt;
  if (name.empty()) return invalid("the name is empty; a name is 1 to 512 bytes of UTF-8");
  if (auto error = validate_text("name", name, base::kMaxNameBytes)) return error;
  if (has_control_character(name)) {
    return invalid("the name has a control character; names are made of printable ones");
  }
  if (name.front() == '/' || name.back() == '/' || name.find("//") != std::string_view::npos) {
    return invalid("the name \"" + std::string(name) +
                   "\" has an empty path part; write it like \"a/b\", without a slash at "
                   "either end or two in a row");
  }
  return std::nullopt;
}

Refusal validate_prefix(std::string_view prefix) {
  // The prefix may be a name already, or end in a slash or in the middle of a UTF-8 sequence.
  for (const char* rest :
       {"", "x", "\x80", "\xBF", "\x80\x80", "\xBF\xBF", "\x80\x80\x80", "\xBF\xBF\xBF"}) {
    if (!validate_name(std::string(prefix) + rest)) return std::nullopt;
  }
  return invalid(
      "no name can begin with this prefix; names are at most 512 bytes of printable UTF-8, such as "
      "\"a/b\", without a leading slash or two slashes in a row");
}

Refusal validate_reason(std::string_view reason) {
  return validate_text("reason", reason, base::kMaxReasonBytes);
}

Refusal validate_value(std::string_view value) {
  if (value.size() <= base::kMaxValueBytes) return std::nullopt;
  return exhausted(
      "valueBytes", base::kMaxValueBytes,
      fmt::format("a value of {} bytes is too long; at most {} bytes ({} KiB) are allowed",
                  value.size(), base::kMaxValueBytes, base::kMaxValueBytes / 1024));
}

Refusal validate_range(std::string_view what, uint64_t ms, uint64_t least_ms, uint64_t most_ms) {
  if (ms >= least_ms && ms <= most_ms) return std::nullopt;
  return invalid(fmt::format("the {} of {} ms is out of range; {} to {} ms are allowed", what, ms,
                             least_ms, most_ms));
}

Refusal validate_ttl(std::string_view what, uint64_t ttl_ms) {
  return validate_range(what, ttl_ms, base::kMinLeaseTtlMs, base::kMaxLeaseTtlMs);
}

Refusal validate_lease(base::LeaseId lease) {
  if (!lease) return invalid("a lease id is missing; open a lease first");
  return std::nullopt;
}

Refusal validate_secret(std::string_view secret) {
  if (secret.size() == base::kSecretBytes) return std::nullopt;
  return invalid(fmt::format("the lease's secret has {} bytes; it must have {}", secret.size(),
                             base::kSecretBytes));
}

Refusal validate_owner(const base::Owner& owner) {
  constexpr size_t kMost = base::kMaxOwnerFieldBytes;
  return first_of(validate_text("owner's host", owner.host, kMost),
                  validate_text("owner's boot id", owner.boot_id, kMost),
                  validate_text("owner's program", owner.program, kMost),
                  validate_text("owner's user", owner.user, kMost),
                  validate_text("owner's version", owner.version, kMost),
                  validate_reason(owner.reason));
}

Refusal validate_hold(base::LeaseId lease, base::Token token, std::string_view lock) {
  if (auto error = validate_lease(lease)) return error;
  if (!token) return invalid("a token is missing; it came with the grant");
  return validate_name(lock);
}

Refusal validate_decision(const base::Ballot& decided) {
  if (decided) return std::nullopt;
  return invalid("a leader's decision must have a ballot");
}

namespace {

bool is_fingerprint(std::string_view text) {
  constexpr size_t kSha256Digits = 64;
  return text.size() == kSha256Digits &&
         text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

// A rule for somebody who can't exist would look like protection, and give none.
bool can_be_proven(std::string_view who) {
  if (who == base::kAnybody || who == base::kAnyCertificate) return true;
  if (base::is_alternative_name(who))
    return who.find(':') + 1 < who.size() && !has_control_character(who);
  if (who.starts_with("cert:")) return is_fingerprint(who.substr(who.find(':') + 1));
  if (who.starts_with('@')) who.remove_prefix(1);
  if (who.starts_with("unix:")) who.remove_prefix(who.find(':') + 1);
  return !who.empty() && who != base::kAnybody && !who.starts_with('@') &&
         who.find(':') == std::string_view::npos && !has_control_character(who);
}

}  // namespace

Refusal validate_rule(const base::RuleKey& key) {
  if (auto error = validate_text("name in a rule", key.who, base::kMaxWhoBytes)) return error;
  if (!can_be_proven(key.who)) {
    return invalid(
        "a rule is for a name (alice, unix:alice, uri:spiffe://corp/alice, dns:host), a group "
        "(@billing, @unix:ops, @tls:any), a certificate (cert: and the 64 digits of its SHA-256), "
        "or * for everybody");
  }
  std::string_view name = key.prefix;
  if (name.empty()) return std::nullopt;
  if (name.ends_with('/')) name.remove_suffix(1);
  if (!validate_name(name)) return std::nullopt;
  return invalid(R"(a rule's prefix is a name (billing/ledger), a name and a slash (billing/), )"
                 R"(or "" for everything)");
}

}  // namespace holdfast::locks
