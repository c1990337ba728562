// lockctl console: the console of a closed cell, for this user's browser.
#include "bindings/cli/console/console_relay.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

void add_console(Verbs& verbs) {
  CLI::App* app = verbs.add(
      "console", "Serve the console on loopback, with your rights",
      "Prints an address for your browser, and serves it until you end lockctl. The page shows\n"
      "what you may read, and changes nothing. Keep the address to yourself: any user of this\n"
      "machine who knows it can read as you.\n"
      "\nExample:\n  lockctl console");
  verbs.on(app, [](Context& context) -> int {
    context.connect().status();  // a wrong endpoint or certificate is told here, not in the browser
    relay_console(locate(context.cell_options()), [&context](const std::string& address) {
      context.out.line(context.globals.json ? R"({"url":")" + address + R"("})" : address);
      context.out.flush();
    });
  });
}

}  // namespace holdfast::cli
