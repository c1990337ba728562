#include "bindings/cli/text/notes.h"

#include "bindings/cli/text/json_text.h"
#include "bindings/cli/text/text.h"

namespace holdfast::cli {

void note(const Context& context, const std::string& message) {
  if (!context.globals.json) return say(printable(message));
  write_line(R"({"note":{"message":)" + json_string(message) + "}}");
}

void note_unless_quiet(const Context& context, const std::string& message) {
  if (!context.globals.quiet) note(context, message);
}

}  // namespace holdfast::cli
