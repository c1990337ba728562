#include "bindings/cli/text/events.h"

#include "bindings/cli/text/names.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"

namespace holdfast::cli {
namespace {

constexpr size_t kMaxShownValue = 60;
constexpr size_t kNumberColumns = 8;
constexpr size_t kTimeColumns = 25;
constexpr size_t kTypeColumns = 12;
constexpr size_t kNameColumns = 24;

std::string padded(std::string text, size_t width) {
  const size_t shown = display_width(text);
  if (shown < width) text.append(width - shown, ' ');
  return text;
}

// The cell ends the note of a closed lease with the proven name of the caller. If the owner closed
// it, the line has that name already. A note that quotes such a name keeps the cell's own behind
// it.
std::string shown_note(const Event& event) {
  const std::string own_name = " [proven: " + proven_of(event.owner).name + "]";
  if (event.cause != "closed" || !event.note.ends_with(own_name)) return event.note;
  const std::string words = event.note.substr(0, event.note.size() - own_name.size());
  return words.find("[proven") == std::string::npos ? words : event.note;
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
  if (!event.note.empty()) add(printable(shown_note(event)));
  return text;
}

}  // namespace

std::string event_heading(const Output& out) {
  return out.bold(padded("REVISION", kNumberColumns) + "  " + padded("TIME", kTimeColumns) + "  " +
                  padded("EVENT", kTypeColumns) + "  " + padded("NAME", kNameColumns) + "  " +
                  padded("TOKEN", kNumberColumns) + "  WHO, DETAILS");
}

std::string event_line(const Output& out, const Event& event) {
  std::string text = padded(std::to_string(event.revision), kNumberColumns) + "  " +
                     format_time(event.at_ms) + "  " + padded(event.type, kTypeColumns) + "  ";
  text +=
      out.bold(padded(shown_name(event.name.empty() ? event.lease : event.name), kNameColumns)) +
      "  ";
  text += padded(event.token == 0 ? "-" : std::to_string(event.token), kNumberColumns) + "  ";
  const bool is_owned = event.owner.pid != 0 || !event.owner.host.empty();
  const std::string owner = (is_owned ? where(event.owner) + " " : "") + user_of(event.owner);
  text += printable(owner);
  const std::string more = details(event);
  if (!more.empty()) text += (owner.empty() ? "" : "  ") + out.dim(more);
  return text;
}

}  // namespace holdfast::cli
