package kunci.client;

import static kunci.client.Coding.bad;

import java.net.ProtocolException;
import java.time.Duration;
import java.time.OffsetDateTime;
import java.time.format.DateTimeParseException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.regex.Pattern;

/**
 * An answer and the tag of its request, as read from a line. Fields that a later version adds are
 * passed over.
 */
record AnswerLine(OptionalLong tag, Answer answer) {
  /** A grant may name all members of a pool. */
  static final int BYTES_MAX = Request.POOL_BYTES_MAX + Request.BYTES_MAX;

  private static final long TOKEN_MAX = (1L << 53) - 1;
  private static final Pattern SESSION_ID = Pattern.compile("[0-9a-f]{1,16}");
  private static final List<String> REFUSAL_TEXTS =
      List.of("detail", "reason", "holder", "repeated");
  private static final List<String> REFUSAL_NUMBERS =
      List.of("retry_ms", "delay_ms", "min_ms", "max_ms", "token", "ttl_ms", "queue");

  /** Reads a line without its line feed. A result of a later version gives nothing. */
  static Optional<AnswerLine> read(byte[] bytes, int length) throws ProtocolException {
    int end = length > 0 && bytes[length - 1] == '\r' ? length - 1 : length;
    if (end < 3 || end > BYTES_MAX || bytes[0] < 'A' || bytes[0] > 'Z' || bytes[1] != ' ') {
      throw bad("the result");
    }
    char result = (char) bytes[0];
    if ("ARNCQTHMWPLEBKIFU".indexOf(result) < 0) {
      return Optional.empty();
    }
    String line = Coding.utf8("its text", bytes, end);
    if ("ANRXCQHPBKIF?".indexOf(bytes[2]) < 0 || (end > 3 && bytes[3] != ' ')) {
      throw bad("the operation");
    }
    int last = line.lastIndexOf(' ') + 1;
    OptionalLong tag =
        line.startsWith("#", last)
            ? OptionalLong.of(Coding.number("the tag", line.substring(last + 1)))
            : OptionalLong.empty();
    return Optional.of(new AnswerLine(tag, answer(result, bytes[2] == 'A', new Fields(line))));
  }

  static boolean isToken(long number) {
    return number >= 1 && number <= TOKEN_MAX;
  }

  private static Answer answer(char result, boolean isOfAcquire, Fields fields)
      throws ProtocolException {
    if ((result == 'T' || result == 'H') && !isOfAcquire) {
      throw bad("the result");
    }
    return switch (result) {
      case 'A' ->
          new Answer.Granted(
              fields.token("token"),
              fields.epoch(),
              fields.leaseId(),
              fields.number("ttl_ms"),
              fields.flag("repeated"),
              fields.inSession(),
              fields.resources(),
              fields.scheduledAt());
      case 'B', 'K' ->
          new Answer.Kept(
              fields.sessionId(),
              fields.number("ttl_ms"),
              fields.number("age_ms"),
              fields.number("lost"));
      case 'I' -> new Answer.Listed(fields.tokens(), fields.flag("more"));
      case 'F' -> new Answer.SessionEnded();
      case 'U' -> new Answer.Members(fields.members(), fields.announcement());
      case 'N' ->
          new Answer.Renewed(
              fields.number("ttl_ms"), fields.flag("final"), fields.numberOr("queue", 0));
      case 'R' -> new Answer.Released(fields.flag("already"));
      case 'C' ->
          isOfAcquire ? fields.refusal("cancelled", Certainty.NOT_APPLIED) : new Answer.Cancelled();
      case 'T' -> fields.refusal("timed_out", Certainty.NOT_APPLIED);
      case 'H' -> fields.refusal("held", Certainty.NOT_APPLIED);
      case 'E' ->
          fields.refusal(
              fields.text("code"),
              "no".equals(fields.raw("applied")) ? Certainty.NOT_APPLIED : Certainty.UNKNOWN);
      case 'Q' -> new Answer.Queried(fields.status(), fields.metadata());
      case 'M' -> new Answer.Moved(fields.text("leader"));
      case 'W' ->
          new Answer.Welcome(
              fields.number("version"),
              fields.textIfAny("cluster"),
              fields.textIfAny("leader"),
              // A replication mode of a later version may guarantee as little as priority does.
              !fields.textIfAny("agreement").orElse("quorum").equals("quorum"),
              fields.textIfAny("federation"));
      case 'P' -> new Answer.Pong();
      case 'L' ->
          new Answer.Ended(
              fields.text("key"), fields.token("token"), Loss.read(fields.text("reason")));
      default -> throw bad("the result");
    };
  }

  /**
   * The {@code name=value} words of a line. A key is never one, because its equals signs are coded.
   */
  private record Fields(String line) {
    /** Returns a value as it is in the line, or null. */
    String raw(String name) {
      for (int at = line.indexOf(name); at > 0; at = line.indexOf(name, at + 1)) {
        int equals = at + name.length();
        if (line.charAt(at - 1) == ' ' && line.startsWith("=", equals)) {
          int end = line.indexOf(' ', equals);
          return line.substring(equals + 1, end < 0 ? line.length() : end);
        }
      }
      return null;
    }

    Optional<String> textIfAny(String name) throws ProtocolException {
      String raw = raw(name);
      return raw == null ? Optional.empty() : Optional.of(Coding.decode(name, raw));
    }

    String text(String name) throws ProtocolException {
      return textIfAny(name).orElseThrow(() -> bad(name));
    }

    long number(String name) throws ProtocolException {
      return Coding.number(name, Objects.requireNonNullElse(raw(name), ""));
    }

    long numberOr(String name, long absent) throws ProtocolException {
      return raw(name) == null ? absent : number(name);
    }

    Duration timeOrZero(String name) throws ProtocolException {
      return Duration.ofMillis(numberOr(name, 0));
    }

    boolean flag(String name) {
      return "true".equals(raw(name));
    }

    long token(String name) throws ProtocolException {
      long token = number(name);
      if (!isToken(token)) {
        throw bad(name);
      }
      return token;
    }

    long epoch() throws ProtocolException {
      return token(raw("epoch") == null ? "token" : "epoch");
    }

    Secret leaseId() throws ProtocolException {
      String text = text("lease");
      if (!Names.isLeaseId(text)) {
        throw bad("lease");
      }
      return new Secret(text);
    }

    /** Returns the items of a value with commas, as they are in the line. */
    List<String> list(String name) {
      String raw = raw(name);
      return raw == null ? List.of() : List.of(raw.split(",", -1));
    }

    List<Endpoint> members() {
      return list("members").stream().flatMap(address -> Endpoint.parse(address).stream()).toList();
    }

    /** The members count even if these fields are malformed. */
    Optional<Answer.Announcement> announcement() {
      try {
        long term = numberOr("term", 0);
        Optional<Endpoint> leader = textIfAny("leader").flatMap(Endpoint::parse);
        return term > 0 && leader.isPresent()
            ? Optional.of(new Answer.Announcement(leader.get(), term, flag("here")))
            : Optional.empty();
      } catch (ProtocolException e) {
        return Optional.empty();
      }
    }

    /** Returns nothing if the line names no cell that a client can connect to. */
    Optional<Answer.Redirect> redirect() throws ProtocolException {
      String cluster = textIfAny("cluster").orElse("");
      List<Endpoint> members = members();
      if (cluster.isEmpty() || members.isEmpty()) {
        return Optional.empty();
      }
      String[] ends = text("slots").split("-", 2);
      long first = Coding.number("slots", ends[0]);
      long last = Coding.number("slots", ends[ends.length - 1]);
      if (first > last || last >= Routes.SLOTS) {
        throw bad("slots");
      }
      return Optional.of(
          new Answer.Redirect(textIfAny("cell"), cluster, (int) first, (int) last, members));
    }

    List<Long> tokens() throws ProtocolException {
      List<Long> tokens = new ArrayList<>();
      for (String digits : list("tokens")) {
        tokens.add(Coding.number("tokens", digits));
      }
      return tokens;
    }

    List<String> resources() throws ProtocolException {
      List<String> resources = new ArrayList<>();
      for (String raw : list("resources")) {
        resources.add(Coding.decode("resources", raw));
      }
      return List.copyOf(resources);
    }

    Optional<OffsetDateTime> scheduledAt() throws ProtocolException {
      try {
        return textIfAny("scheduled_at").map(OffsetDateTime::parse);
      } catch (DateTimeParseException e) {
        throw bad("scheduled_at");
      }
    }

    String sessionId() throws ProtocolException {
      String text = text("session");
      if (!SESSION_ID.matcher(text).matches()) {
        throw bad("session");
      }
      return text;
    }

    Optional<Answer.InSession> inSession() throws ProtocolException {
      return raw("end_age_ms") == null
          ? Optional.empty()
          : Optional.of(new Answer.InSession(number("lost"), number("end_age_ms")));
    }

    Optional<String> metadata() throws ProtocolException {
      String raw = raw("meta");
      return raw == null || raw.isEmpty()
          ? Optional.empty()
          : Optional.of(Coding.fromBase64("meta", raw));
    }

    Status status() throws ProtocolException {
      Optional<Holder> holder =
          switch (text("held")) {
            case "true" ->
                Optional.of(
                    new Holder(
                        text("holder"),
                        token("token"),
                        timeOrZero("ttl_ms"),
                        timeOrZero("held_ms")));
            case "false" -> Optional.empty();
            default -> throw bad("held");
          };
      String mode = textIfAny("mode").orElse("exclusive");
      return new Status(
          holder,
          holder.flatMap(any -> Mode.read(mode)),
          holder.isEmpty() ? 0 : numberOr("holders", 1),
          numberOr("permits_used", 0),
          numberOr("permits_of", 0),
          timeOrZero("delay_ms"),
          flag("closed"),
          number("queue"));
    }

    Answer refusal(String code, Certainty certainty) throws ProtocolException {
      Map<String, String> texts = new HashMap<>();
      for (String name : REFUSAL_TEXTS) {
        textIfAny(name).ifPresent(text -> texts.put(name, text));
      }
      Map<String, Long> numbers = new HashMap<>();
      for (String name : REFUSAL_NUMBERS) {
        if (raw(name) != null) {
          numbers.put(name, number(name));
        }
      }
      boolean isRedirect = code.equals("other_cluster") && "wrong_cell".equals(texts.get("reason"));
      return new Answer.Refused(
          code, certainty, texts, numbers, isRedirect ? redirect() : Optional.empty());
    }
  }
}
