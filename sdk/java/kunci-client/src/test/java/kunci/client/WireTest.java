package kunci.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static kunci.client.Vectors.time;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.ProtocolException;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Runs the examples of {@code tests/vectors/wire.txt}. */
class WireTest {
  @TestFactory
  Stream<DynamicTest> everyLineHasItsMeaning() throws IOException {
    List<String> lines = Vectors.lines("wire.txt");
    return IntStream.iterate(0, i -> i < lines.size(), i -> i + 2)
        .mapToObj(
            i ->
                DynamicTest.dynamicTest(
                    lines.get(i),
                    () -> play(lines.get(i).split(" ", 2), lines.get(i + 1).split(" ", 2))));
  }

  @Test
  void aReplacementCharacterIsTextAndAMalformedByteIsNot() throws ProtocolException {
    byte[] bytes = Character.toString(0xFFFD).getBytes(UTF_8);
    assertEquals(Character.toString(0xFFFD), Coding.utf8("it", bytes, bytes.length));
    assertThrows(ProtocolException.class, () -> Coding.utf8("it", bytes, bytes.length - 1));
  }

  @Test
  void aLeaseIdHas22CharactersOfBase64Url() {
    for (char c = 0; c < 0x200; c++) {
      String id = "a".repeat(21) + c;
      assertEquals(id.matches("[\\w-]+"), Names.isLeaseId(id), id);
    }
    assertFalse(Names.isLeaseId("a".repeat(21)) || Names.isLeaseId("a".repeat(23)));
  }

  private static void play(String[] given, String[] expected) {
    switch (given[0] + " " + expected[0]) {
      case "write gives" -> assertEquals(expected[1] + "\n", write(given[1].split(" \\| ")));
      case "read means" ->
          Vectors.assertHas(Vectors.named(("type=" + expected[1]).split(" \\| ")), read(given[1]));
      default -> throw new AssertionError("unknown step " + given[0]);
    }
  }

  private static String write(String[] parts) {
    Map<String, String> values = Vectors.named(parts);
    String resource = values.get("resource");
    Secret leaseId = new Secret(values.get("lease_id"));
    OptionalLong ttl = Stream.ofNullable(values.get("ttl_ms")).mapToLong(Vectors::time).findAny();
    Request request =
        switch (parts[0]) {
          case "acquire" ->
              new Request.Acquire(
                  List.of((resource + ";" + values.getOrDefault("also", "")).split(";")),
                  claimOf(values),
                  ttl.orElseThrow(),
                  waitOf(values.get("wait")),
                  values.get("request_id"),
                  values.get("owner"),
                  time(values.get("lock_delay_ms")),
                  values.getOrDefault("metadata", ""),
                  null);
          case "renew" -> new Request.Renew(resource, leaseId, ttl);
          case "release" ->
              new Request.Release(
                  resource,
                  leaseId,
                  Closing.until(time(values.getOrDefault("close_ms", "0"))),
                  null);
          case "transfer" ->
              new Request.Transfer(
                  resource,
                  leaseId,
                  ttl,
                  values.get("owner"),
                  values.get("caller"),
                  values.get("request_id"));
          case "cancel" ->
              new Request.Cancel(resource, values.get("request_id"), values.get("owner"));
          case "status" -> new Request.Query(resource);
          case "hello" ->
              new Request.Hello(
                  values.get("access_token").equals("none")
                      ? null
                      : new Secret(values.get("access_token")));
          case "ping" -> new Request.Ping();
          default -> throw new AssertionError("unknown request " + parts[0]);
        };
    return new String(request.line(Long.parseLong(values.get("tag"))), UTF_8);
  }

  private static Claim claimOf(Map<String, String> values) {
    if (values.containsKey("permits")) {
      String[] numbers = values.get("permits").split("/");
      return new Claim.Permits(Integer.parseInt(numbers[0]), Integer.parseInt(numbers[1]));
    }
    return values.containsKey("mode") ? Claim.SHARED : Claim.EXCLUSIVE;
  }

  private static Wait waitOf(String word) {
    return switch (word) {
      case "try" -> Wait.TRY;
      case "forever" -> Wait.NO_LIMIT;
      default -> new Wait.UpTo(time(word));
    };
  }

  private static Map<String, ?> read(String escaped) {
    byte[] bytes =
        Pattern.compile("\\\\x(..)")
            .matcher(new String(escaped.getBytes(UTF_8), ISO_8859_1))
            .replaceAll(
                match ->
                    Matcher.quoteReplacement(
                        Character.toString(HexFormat.fromHexDigits(match.group(1)))))
            .getBytes(ISO_8859_1);
    try {
      Map<String, Object> found = new HashMap<>(Map.of("type", "ignored"));
      AnswerLine.read(bytes, bytes.length)
          .ifPresent(
              line -> {
                found.putAll(meaning(line.answer()));
                line.tag().ifPresent(tag -> found.put("tag", tag));
              });
      return found;
    } catch (ProtocolException e) {
      return Map.of("type", "bad");
    }
  }

  private static Map<String, ?> meaning(Answer answer) {
    if (answer instanceof Answer.Granted it) {
      return Map.of(
          "type",
          "granted",
          "token",
          it.token(),
          "epoch",
          it.epoch(),
          "lease_id",
          it.leaseId().reveal(),
          "remaining_ms",
          it.ttlMs(),
          "repeated",
          it.isRepeated());
    } else if (answer instanceof Answer.Renewed it) {
      return Map.of(
          "type",
          "renewed",
          "remaining_ms",
          it.ttlMs(),
          "final",
          it.isFinal(),
          "queue",
          it.queueLength());
    } else if (answer instanceof Answer.Released it) {
      return Map.of("type", "released", "already", it.wasAlready());
    } else if (answer instanceof Answer.Queried it) {
      return status(it.status(), it.metadata());
    } else if (answer instanceof Answer.Moved it) {
      return Map.of("type", "moved", "leader", it.leader());
    } else if (answer instanceof Answer.Welcome it) {
      return Map.of(
          "type",
          "welcome",
          "version",
          it.version(),
          "cluster",
          it.cluster(),
          "leader",
          it.leader(),
          "best_effort",
          it.isBestEffort());
    } else if (answer instanceof Answer.Members it) {
      return Map.of(
          "type",
          "members",
          "members",
          String.join(";", it.addresses().stream().map(Endpoint::toString).toList()),
          "leader",
          it.announcement().map(Answer.Announcement::leader),
          "term",
          it.announcement().map(Answer.Announcement::term),
          "here",
          it.announcement().filter(Answer.Announcement::isHere).isPresent());
    } else if (answer instanceof Answer.Ended it) {
      return Map.of("type", "ended", "token", it.token(), "ending", it.how());
    } else if (answer instanceof Answer.Refused it) {
      return refusal(it);
    }
    return Map.of("type", answer instanceof Answer.Pong ? "pong" : "cancelled");
  }

  private static Map<String, ?> status(Status status, Optional<String> metadata) {
    Map<String, Object> found = new HashMap<>(Map.of("type", "status", "held", status.isHeld()));
    found.put("metadata", metadata);
    found.put("holder", status.holder().map(Holder::owner));
    found.put("token", status.holder().map(Holder::token));
    found.put("remaining_ms", status.holder().map(Holder::remaining));
    found.put("held_ms", status.holder().map(Holder::heldFor));
    found.put("lock_delay_ms", status.lockDelay());
    found.put("queue", status.queueLength());
    found.put("mode", status.mode());
    found.put("holders", status.holders());
    found.put("closed", status.isClosed());
    if (status.permitsOf() > 0) {
      found.put("permits_used", status.permitsUsed());
      found.put("permits_of", status.permitsOf());
    }
    return found;
  }

  private static Map<String, ?> refusal(Answer.Refused refused) {
    Outcome.Passing passing = Outcome.Passing.of(refused).orElse(null);
    if (passing != null) {
      return Map.of(
          "type",
          "passing",
          "code",
          passing.code(),
          "certainty",
          passing.certainty(),
          "pause_ms",
          passing.after() / Nanos.MILLI);
    }
    KunciException error = Errors.of(refused);
    Map<String, Object> found = new HashMap<>(refused.numbers());
    found.putAll(refused.texts());
    found.put("type", "error");
    // Programs see the kinds of a lock that isn't free as an empty result of tryAcquire.
    String taken = refused.code().equals("closed") ? "resource_closed" : refused.code();
    found.put("kind", Errors.isTaken(error) ? taken : error.kind());
    found.put("code", error.code());
    found.put("certainty", error.certainty());
    found.put("retry", error.retry() == Retry.AFTER ? error.retryAfter() : error.retry());
    found.put("ending", refused.ending());
    found.put("remaining_ms", found.get("ttl_ms"));
    return found;
  }
}
