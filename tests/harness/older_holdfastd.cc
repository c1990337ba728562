// holdfastd as it was at feature level 1: the same program, told that it knows no more. For the
// tests of rolling upgrades.
#include <unistd.h>

#include <cstdio>

#include "daemon/config/config.h"
#include "daemon/serve.h"

using namespace holdfast::daemon;

int main(int argc, char** argv) {
  const auto read = [&] { return read_configuration(argc, argv, environ); };
  Invocation invocation = read();
  if (invocation.action != Invocation::Action::kServe) {
    std::fputs(invocation.text.c_str(), stderr);
    return invocation.exit_code;
  }
  invocation.config.level = holdfast::base::kFirstLevel;
  return serve(invocation.config, read);
}
