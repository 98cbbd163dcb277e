import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import kunci.client.LockOptions;

/** One line of the harness: a verb and its fields. */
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

  <R extends LockOptions<R>> R withTimes(R request) {
    R timed = fields.containsKey("ttl") ? request.ttl(time("ttl")) : request;
    return fields.containsKey("wait") ? timed.waitUpTo(time("wait")) : timed;
  }

  private static String decode(String coded) {
    return URLDecoder.decode(coded.replace("+", "%2B"), UTF_8);
  }
}
