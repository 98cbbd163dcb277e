package kunci.client;

import java.net.ProtocolException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import kunci.client.internal.Json;

/** An object in a response of the HTTP API. Fields that a later version adds are passed over. */
record JsonObject(Map<?, ?> members) {
  static JsonObject read(String text) throws ProtocolException {
    try {
      return new JsonObject(Json.readObject(text));
    } catch (IllegalStateException e) {
      throw Coding.bad("its JSON");
    }
  }

  <T> Optional<T> find(String name, Class<T> type) throws ProtocolException {
    Object value = members.get(name);
    if (value != null && !type.isInstance(value)) {
      throw Coding.bad(name);
    }
    return Optional.ofNullable(type.cast(value));
  }

  <T> T get(String name, Class<T> type) throws ProtocolException {
    return find(name, type).orElseThrow(() -> Coding.bad(name));
  }

  Answer.Refused asRefusal() throws ProtocolException {
    return new Answer.Refused(
        get("code", String.class),
        Certainty.NOT_APPLIED,
        Map.of("detail", get("detail", String.class)),
        find("retryAfterMs", Long.class).map(ms -> Map.of("retry_ms", ms)).orElse(Map.of()),
        Optional.empty());
  }

  Listing asListing() throws ProtocolException {
    List<LockInfo> locks = new ArrayList<>();
    for (Object item : get("locks", List.class)) {
      if (!(item instanceof Map<?, ?> lock)) {
        throw Coding.bad("locks");
      }
      locks.add(new JsonObject(lock).asLock());
    }
    return new Listing(locks, get("revision", Long.class));
  }

  private LockInfo asLock() throws ProtocolException {
    Optional<Holder> holder =
        get("held", Boolean.class) ? Optional.of(asHolder()) : Optional.empty();
    String mode = find("mode", String.class).orElse("exclusive");
    var status =
        new Status(
            holder,
            holder.flatMap(any -> Mode.read(mode)),
            holder.isEmpty() ? 0 : numberOr("holderCount", 1),
            numberOr("permitsUsed", 0),
            numberOr("permitsOf", 0),
            timeOrZero("lockDelayMs"),
            members.get("closure") != null,
            get("queueLength", Long.class));
    return new LockInfo(
        get("resource", String.class),
        status,
        find("metadata", String.class).filter(text -> !text.isEmpty()));
  }

  private Holder asHolder() throws ProtocolException {
    return new Holder(
        get("holder", String.class),
        get("fencingToken", Long.class),
        timeOrZero("remainingMs"),
        timeOrZero("heldMs"));
  }

  private long numberOr(String name, long absent) throws ProtocolException {
    return find(name, Long.class).orElse(absent);
  }

  private Duration timeOrZero(String name) throws ProtocolException {
    return Duration.ofMillis(numberOr(name, 0));
  }
}
