package kunci.client.junit;

import java.util.Optional;

/**
 * One request that the test server got.
 *
 * @param operation its kind
 * @param resource its resource
 * @param request its line of the native protocol
 * @param answer the line of its answer, also of a dropped one; nothing while there is none
 * @param fault {@code drop}, {@code delay} or {@code refuse}, if the test asked for one
 */
public record JournalEntry(
    Operation operation,
    String resource,
    String request,
    Optional<String> answer,
    Optional<String> fault) {
  /** Leaves the lines out, because they may have lease ids. */
  @Override
  public String toString() {
    return operation + " " + resource + fault.map(word -> " (" + word + ")").orElse("");
  }
}
