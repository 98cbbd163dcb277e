package kunci.client;

import java.net.ProtocolException;
import java.util.Optional;
import java.util.OptionalLong;

/** A change in the cluster, as a {@link Watch} delivers it. */
public final class Event {
  private final long revision;
  private final String cursor;
  private final String kind;
  private final Optional<String> resource;
  private final Optional<String> owner;
  private final OptionalLong token;
  private final JsonObject fields;

  Event(JsonObject fields, String cursor) throws ProtocolException {
    this.fields = fields;
    this.cursor = cursor;
    revision = fields.get("revision", Long.class);
    kind = fields.get("kind", String.class);
    resource = fields.find("resource", String.class);
    owner = fields.find("owner", String.class);
    token =
        fields.find("fencingToken", Long.class).map(OptionalLong::of).orElse(OptionalLong.empty());
  }

  /** Returns its place in the cluster's history. Each cell of a federation counts for itself. */
  public long revision() {
    return revision;
  }

  /**
   * Returns its place in this watch, as an opaque text for {@link Client#watch(String, String)}.
   */
  public String cursor() {
    return cursor;
  }

  /**
   * Returns what happened, such as {@code queued}, {@code granted}, {@code released} or {@code
   * expired}. A later server may add kinds.
   */
  public String kind() {
    return kind;
  }

  /** Returns the resource, or nothing for a change of a prefix or of the whole cluster. */
  public Optional<String> resource() {
    return resource;
  }

  /** Returns the holder or waiter that the event is about. */
  public Optional<String> owner() {
    return owner;
  }

  /** Returns the {@linkplain HeldLock#grantToken token of the lease} that the event is about. */
  public OptionalLong token() {
    return token;
  }

  /**
   * Returns any field as text, by its name in the HTTP API, such as {@code to}, {@code mode} or
   * {@code ttlMs}.
   */
  public Optional<String> field(String name) {
    return Optional.ofNullable(fields.members().get(name)).map(Object::toString);
  }

  @Override
  public String toString() {
    return "Event" + fields.members();
  }
}
