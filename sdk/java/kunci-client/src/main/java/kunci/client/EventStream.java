package kunci.client;

import java.io.IOException;
import java.net.ProtocolException;
import java.util.Map;

/**
 * Reads Server-Sent Events, and resumes after the last cursor when a stream breaks. It blocks, and
 * belongs to one thread at a time.
 */
final class EventStream implements AutoCloseable {
  private static final long PAUSE_MS = 500;

  private final Reading reading;

  /** Empty until it is known. */
  private String lastSeen;

  private HttpBody body;

  /** A node writes the data of a message on one line. A message without data reports progress. */
  private record Message(String id, String kind, String data) {
    static Message read(HttpBody body) throws IOException, InterruptedException {
      String id = "";
      String kind = "";
      String data = "";
      for (String line = body.readLine(); !line.isEmpty(); line = body.readLine()) {
        String value = line.substring(line.indexOf(':') + 1).strip();
        if (line.startsWith("id:")) {
          id = value;
        } else if (line.startsWith("event:")) {
          kind = value;
        } else if (line.startsWith("data:")) {
          data = value;
        }
      }
      return new Message(id, kind, data);
    }
  }

  EventStream(Reading reading, String after) {
    this.reading = reading;
    lastSeen = after;
  }

  void connect() throws InterruptedException {
    body =
        reading.get(
            "/events",
            Map.of("after", lastSeen),
            opened -> {
              // Without the revision at which this stream begins, a second one would leave a gap.
              while (lastSeen.isEmpty()) {
                lastSeen = Message.read(opened).id;
              }
              return opened;
            });
  }

  Event next() throws InterruptedException {
    while (true) {
      try {
        Message message = Message.read(body);
        switch (message.kind) {
          case "compacted", "forbidden", "other_history" ->
              throw Errors.of(JsonObject.read(message.data).asRefusal());
          // The next stream shows a newer access token from its file, or is refused.
          case "unauthenticated" -> reconnect();
          default -> {
            lastSeen = message.id.isEmpty() ? lastSeen : message.id;
            if (!message.data.isEmpty()) {
              return new Event(JsonObject.read(message.data), lastSeen);
            }
          }
        }
      } catch (ProtocolException unreadable) {
        throw Errors.unreachable(Certainty.NOT_APPLIED, unreadable.getMessage());
      } catch (IOException broken) {
        reconnect();
      }
    }
  }

  @Override
  public void close() {
    if (body != null) {
      body.close();
    }
  }

  private void reconnect() throws InterruptedException {
    close();
    reading.avoidLastNode();
    while (true) {
      Thread.sleep(PAUSE_MS);
      try {
        connect();
        return;
      } catch (KunciException e) {
        if (e.retry() == Retry.NEVER) {
          throw e;
        }
      }
    }
  }
}
