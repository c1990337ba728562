package holdfast;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.net.ssl.SSLContext;

/** Replaces the package's connection. It reports what the client does, and the trace responds. */
final class WebSocket {
  interface Listener {
    void onConnected();

    void onInput(List<String> messages);

    void onFailure(Throwable error);
  }

  /** The index is the stream's number. */
  static final List<Listener> LISTENERS = new ArrayList<>();

  private final int stream = LISTENERS.size();
  private final long dialedAtMs = Clock.nowMs();
  private boolean isClosed;

  WebSocket(Endpoint.Target target, SSLContext context, Listener listener) {
    LISTENERS.add(listener);
    Player.report("dial", Map.of("stream", stream, "host", target.address()));
  }

  void send(String message) {
    if (!isClosed) {
      Player.report("send", Map.of("stream", stream, "message", message));
    }
  }

  long waitedMs() {
    return Clock.nowMs() - dialedAtMs;
  }

  void close() {
    isClosed = true;
    Player.report("close", Map.of("stream", stream));
  }
}
