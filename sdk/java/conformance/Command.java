import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.net.URLEncoder;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import kunci.client.LockRequest;

/** One line of the harness: a command and its fields. */
record Command(String verb, Map<String, String> fields) {
  static Command parse(String line) {
    String[] words = line.split(" ");
    Map<String, String> fields = new HashMap<>();
    for (int i = 1; i < words.length; i++) {
      String[] field = words[i].split("=", 2);
      fields.put(field[0], field[1]);
    }
    return new Command(words[0], fields);
  }

  Optional<String> find(String name) {
    return Optional.ofNullable(fields.get(name)).map(Command::decode);
  }

  String text(String name) {
    return find(name).orElseThrow();
  }

  List<String> list(String name) {
    return Stream.of(fields.get(name).split(",")).map(Command::decode).toList();
  }

  int number(String name) {
    return Integer.parseInt(text(name));
  }

  Duration time(String name) {
    return Duration.ofMillis(Long.parseLong(text(name)));
  }

  long token(String name) {
    return Long.parseLong(text(name));
  }

  boolean has(String name) {
    return fields.containsKey(name);
  }

  LockRequest withOptions(LockRequest plain) {
    LockRequest request = plain;
    for (String name : fields.keySet()) {
      request =
          switch (name) {
            case "ttl" -> request.ttl(time(name));
            case "wait" -> request.waitUpTo(time(name));
            case "delay" -> request.lockDelay(time(name));
            case "id" -> request.requestId(text(name));
            case "metadata" -> request.metadata(text(name));
            case "cron" -> request.cron(text(name));
            case "tz" -> request.tz(text(name));
            case "every" -> request.every(time(name));
            case "attempts" -> request.attempts(number(name));
            case "retry_after" -> request.retryAfter(time(name));
            case "again" -> request.again();
            case "fail_if_busy" -> request.failIfBusy();
            case "mode" -> request.shared();
            case "permits" -> {
              String[] numbers = text(name).split("/");
              yield request.permits(Integer.parseInt(numbers[0]), Integer.parseInt(numbers[1]));
            }
            default -> request;
          };
    }
    return request;
  }

  static String encode(String text) {
    return URLEncoder.encode(text, UTF_8).replace("+", "%20");
  }

  private static String decode(String coded) {
    return URLDecoder.decode(coded.replace("+", "%2B"), UTF_8);
  }
}
