package kunci.client;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The address of a node. An IPv6 host has no brackets here. */
record Endpoint(String host, int port) {
  private static final Pattern FORM =
      Pattern.compile("(?:([\\w.-]{1,253})|\\[([\\p{XDigit}.]*:[\\p{XDigit}:.]+)]):(\\d{1,5})");
  private static final Pattern URL = Pattern.compile("(?i)http(s)?://([^/@?#]+)/?");
  private static final String EXPECTED = "expected host:port, such as 127.0.0.1:7400";

  static Optional<Endpoint> parse(String text) {
    Matcher parts = FORM.matcher(text);
    if (!parts.matches()) {
      return Optional.empty();
    }
    int port = Integer.parseInt(parts.group(3));
    String host = Objects.requireNonNullElse(parts.group(1), parts.group(2));
    return port < 1 || port > 65_535 ? Optional.empty() : Optional.of(new Endpoint(host, port));
  }

  static List<Endpoint> parseAll(boolean hasTls, String... lists) {
    Set<Endpoint> all = new LinkedHashSet<>();
    for (String text : String.join(",", List.of(lists)).split(",")) {
      Matcher url = URL.matcher(text.strip());
      if (url.matches()) {
        if (url.group(1) != null && !hasTls) {
          throw Errors.invalid(
              "https:// needs TLS: name the cluster's authority with ca(), or KUNCI_CA_FILE beside"
                  + " KUNCI_ENDPOINTS");
        }
        text = url.group(2);
      } else if (text.contains("://") || text.contains("@")) {
        throw Errors.invalid(
            "an endpoint is a URL, and this library locks over the native protocol: " + EXPECTED);
      }
      // A list that a script made often ends in a comma.
      if (!text.isBlank()) {
        String fault = "`" + text + "` isn't an address: " + EXPECTED;
        all.add(
            parse(text.strip().replaceFirst("/$", "")).orElseThrow(() -> Errors.invalid(fault)));
      }
    }
    if (all.isEmpty()) {
      throw Errors.invalid("found no address: " + EXPECTED);
    }
    return List.copyOf(all);
  }

  @Override
  public String toString() {
    return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
  }
}
