package holdfast;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;

/** Describes this process, as the owner that other clients see for its locks. */
final class ThisProcess {
  private static final int MAX_CODE_POINTS = 64; // the cell's limit is 256 bytes

  static final Map<String, Object> OWNER = Map.of("pid", ProcessHandle.current().pid(),
      "host", fitted(host()), "program", fitted(program()), "user", fitted(user()));

  private ThisProcess() {}

  /** Reads the host name without InetAddress, which would query DNS. */
  private static String host() {
    return find("/proc/sys/kernel/hostname", "(.+)")
        .orElse(System.getenv().getOrDefault("HOSTNAME", "unknown"));
  }

  /** The main class, jar or source file. Never the arguments, which may have secrets. */
  private static String program() {
    String command = System.getProperty("sun.java.command", "");
    String jar = System.getProperty("java.class.path", ""); // its path may have spaces
    String name;
    if (!jar.isEmpty() && (command + " ").startsWith(jar + " ")) {
      name = jar;
    } else if (command.startsWith("jdk.compiler/")) {
      name = System.getProperty("jdk.launcher.sourcefile", "");
    } else {
      name = command.split(" ", 2)[0].replaceFirst(".*\\.", "");
    }
    return name.isEmpty() ? "java" : name.replaceFirst(".*[/\\\\]", "");
  }

  private static String user() {
    String name = System.getProperty("user.name", "?");
    return name.equals("?") ? find("/proc/self/status", "Uid:\\s+(\\d+)").orElse("") : name;
  }

  private static String fitted(String text) {
    int[] kept = text.replaceAll("[\\p{Cc}\\p{Cs}]", "?").codePoints().toArray();
    return new String(kept, 0, Math.min(kept.length, MAX_CODE_POINTS));
  }

  private static Optional<String> find(String file, String pattern) {
    try {
      return Pattern.compile(pattern).matcher(Files.readString(Path.of(file))).results()
          .map(match -> match.group(1)).findFirst();
    } catch (IOException notLinux) {
      return Optional.empty();
    }
  }
}
