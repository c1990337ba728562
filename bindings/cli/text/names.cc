#include "bindings/cli/text/names.h"

#include <unistd.h>

#include <algorithm>

#include "bindings/cli/text/text.h"
#include "bindings/cli/text/unicode.h"

namespace holdfast::cli {
namespace {

bool is_blank(const Character& character) {
  return character.is_space() || character.is_invisible();
}

// The range of characters that NFC would change, from the first difference to the last.
std::pair<size_t, size_t> not_composed(std::string_view name, const std::vector<Character>& all) {
  const std::string nfc = to_nfc(name);
  const std::vector<Character> composed = characters_of(nfc);
  const auto same = [](const Character& a, const Character& b) { return a.code == b.code; };
  const auto front = std::mismatch(all.begin(), all.end(), composed.begin(), composed.end(), same);
  const auto back = std::mismatch(all.rbegin(), std::reverse_iterator(front.first),
                                  composed.rbegin(), std::reverse_iterator(front.second), same);
  return {front.first - all.begin(), all.rend() - back.first};
}

void escape_locks(const std::vector<Blocker>& blockers, std::string& text) {
  for (const Blocker& blocker : blockers) {
    const std::string raw = '"' + blocker.lock + '"';
    const std::string shown = '"' + shown_name(blocker.lock) + '"';
    for (size_t at = text.find(raw); at != std::string::npos;
         at = text.find(raw, at + shown.size())) {
      text.replace(at, raw.size(), shown);
    }
    escape_locks(blocker.blockers, text);
  }
}

}  // namespace

std::string shown_name(std::string_view name) {
  if (is_printable_ascii(name) && name.find(' ') == name.npos) return std::string(name);
  const std::vector<Character> all = characters_of(name);
  const auto [odd_from, odd_to] = not_composed(name, all);
  const size_t inner_from = std::find_if_not(all.begin(), all.end(), is_blank) - all.begin();
  const size_t inner_to = all.rend() - std::find_if_not(all.rbegin(), all.rend(), is_blank);
  std::string out;
  for (size_t i = 0; i < all.size(); ++i) {
    const bool at_an_end = i < inner_from || i >= inner_to;
    const bool is_odd = all[i].code >= 0x80 && (is_blank(all[i]) || (i >= odd_from && i < odd_to));
    out += at_an_end || is_odd ? all[i].escaped() : std::string(all[i].bytes);
  }
  return printable(out);
}

std::vector<std::string> warnings_about(std::string_view name) {
  const std::vector<Character> all = characters_of(name);
  if (all.empty()) return {};
  std::vector<std::string> warnings;
  const std::string start = "warning: the name '" + shown_name(name) + "' ";
  if (is_blank(all.front()) || is_blank(all.back())) {
    const bool is_space = all.front().is_space() || all.back().is_space();
    warnings.push_back(start + "begins or ends with " +
                       (is_space ? "white space" : "an invisible character") +
                       ", which counts as part of the name");
  }
  if (const std::string nfc = to_nfc(name); nfc != name) {
    warnings.push_back(start + "is not in Unicode's form NFC; '" + shown_name(nfc) +
                       "' looks the same but is a different name");
  }
  return warnings;
}

std::vector<std::string> lines_of(const Why& why) {
  std::string text = why.text;
  escape_locks(why.blockers, text);
  std::vector<std::string> lines;
  for (size_t at = 0; at < text.size();) {
    const size_t end = std::min(text.find('\n', at), text.size());
    lines.push_back(printable(text.substr(at, end - at)));
    at = end + 1;
  }
  return lines;
}

std::string for_stdout(std::string_view bytes) {
  if (isatty(STDOUT_FILENO) == 0) return std::string(bytes);
  std::string out;
  for (const Character& character : characters_of(bytes)) {
    const bool is_layout = character.code == '\n' || character.code == '\t';
    out += is_layout ? std::string(character.bytes) : printable(character.bytes);
  }
  return out;
}

}  // namespace holdfast::cli
