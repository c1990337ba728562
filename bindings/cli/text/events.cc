#include "bindings/cli/text/events.h"

#include "bindings/cli/text/names.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"

namespace holdfast::cli {
namespace {

constexpr size_t kMaxShownValue = 60;

std::string padded(std::string text, size_t width) {
  const size_t shown = display_width(text);
  if (shown < width) text.append(width - shown, ' ');
  return text;
}

// What is worth telling of this one: its mode, how long it took, what for.
std::string details(const Event& event) {
  std::string text;
  const auto add = [&text](const std::string& more) { text += (text.empty() ? "" : ", ") + more; };
  if (event.permits > 1) add(std::to_string(event.permits) + " permits");
  if (const std::vector<uint32_t> numbers = permit_numbers_of(event); !numbers.empty()) {
    add((numbers.size() == 1 ? "number " : "numbers ") + format_numbers(numbers));
  }
  if (!event.mode.empty() && event.mode != "exclusive") add(event.mode);
  const bool is_told = event.cause == event.type || event.cause == event.type + "d" ||
                       (event.cause == "waited" && event.waited.count() > 0);
  if (!is_told) add(event.cause);
  if (event.waited.count() > 0) add("waited " + format_duration(event.waited));
  if (event.held.count() > 0) add("held " + format_duration(event.held));
  if (!event.value.empty()) add("value " + printable(event.value.substr(0, kMaxShownValue)));
  if (!event.note.empty()) add(printable(event.note));
  return text;
}

}  // namespace

std::string event_line(const Output& out, const Event& event) {
  std::string text = padded(std::to_string(event.revision), 8) + "  " + format_time(event.at_ms) +
                     "  " + padded(event.type, 12) + "  ";
  text += out.bold(padded(shown_name(event.name.empty() ? event.lease : event.name), 24)) + "  ";
  text += padded(event.token == 0 ? "-" : std::to_string(event.token), 8) + "  ";
  const bool is_owned = event.owner.pid != 0 || !event.owner.host.empty();
  const std::string owner = (is_owned ? where(event.owner) + " " : "") + user_of(event.owner);
  text += printable(owner);
  const std::string more = details(event);
  if (!more.empty()) text += (owner.empty() ? "" : "  ") + out.dim(more);
  return text;
}

}  // namespace holdfast::cli
