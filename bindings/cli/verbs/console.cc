// lockctl console: lets a local browser use the web console of a cell that requires certificates.
#include "bindings/cli/console/console_relay.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

void add_console(Verbs& verbs) {
  CLI::App* app =
      verbs.add("console", "Serve the web console on loopback, with your permissions",
                "Prints a URL for your browser, and serves it until you stop lockctl. The page is\n"
                "read-only. Keep the URL private: any user of this machine who knows it can read\n"
                "everything that you can.\n"
                "\nExample:\n"
                "  lockctl console");
  verbs.on(app, [](Context& context) -> int {
    context.connect().status();  // report a wrong endpoint or certificate here, not in the browser
    relay_console(locate(context.cell_options()), [&context](const std::string& address) {
      context.out.line(context.globals.json ? R"({"url":")" + address + R"("})" : address);
      context.out.flush();
    });
  });
}

}  // namespace holdfast::cli
