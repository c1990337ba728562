// The one main() of the doctest executables.
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>

#ifdef __SANITIZE_THREAD__
#include <dlfcn.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdarg>

// libuv closes descriptors with syscall(), which ThreadSanitizer doesn't watch. The next descriptor
// of the same number, in another thread, would seem to race with the old one.
extern "C" long syscall(long number, ...) noexcept {
  long arguments[6];
  va_list given;
  va_start(given, number);
  for (long& argument : arguments) argument = va_arg(given, long);
  va_end(given);
  const auto [a, b, c, d, e, f] = arguments;
  if (number == SYS_close) return close(static_cast<int>(a));
  static const auto real = reinterpret_cast<decltype(&syscall)>(dlsym(RTLD_NEXT, "syscall"));
  return real(number, a, b, c, d, e, f);
}
#endif
