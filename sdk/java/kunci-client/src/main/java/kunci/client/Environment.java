package kunci.client;

import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * Reads the variables that configure a client. An empty one is unset, and errors name the variable.
 */
record Environment(Map<String, String> variables) {
  static final Environment EMPTY = new Environment(Map.of());

  private static final String CERT = "KUNCI_CERT_FILE";
  private static final String KEY = "KUNCI_KEY_FILE";

  List<Endpoint> endpoints(boolean hasTls) {
    return read("KUNCI_ENDPOINTS", text -> Endpoint.parseAll(hasTls, text))
        .orElse(List.of(new Endpoint("127.0.0.1", 7400)));
  }

  Optional<Path> ca() {
    return file("KUNCI_CA_FILE", Pem::certificates);
  }

  Optional<Path> certificate() {
    if (isSet(CERT) != isSet(KEY)) {
      throw Errors.invalid(
          (isSet(CERT) ? CERT : KEY) + " is set alone: set " + (isSet(CERT) ? KEY : CERT) + " too");
    }
    return file(CERT, Pem::certificates);
  }

  Optional<Path> keyOf(Path certificate) {
    return file(KEY, key -> Pem.keyOf(Pem.certificates(certificate)[0], key));
  }

  AccessToken accessToken() {
    return read("KUNCI_ACCESS_TOKEN_FILE", text -> AccessToken.inFile(path(text)))
        .or(() -> read("KUNCI_ACCESS_TOKEN", AccessToken::given))
        .orElseGet(AccessToken::none);
  }

  boolean bestEffort() {
    String text = variables.getOrDefault("KUNCI_BEST_EFFORT", "");
    return switch (text) {
      case "1", "true" -> true;
      case "", "0", "false" -> false;
      default ->
          throw Errors.invalid("KUNCI_BEST_EFFORT is `" + text + "`: expected 1, true, 0 or false");
    };
  }

  private boolean isSet(String name) {
    return !variables.getOrDefault(name, "").isEmpty();
  }

  private Optional<Path> file(String name, Consumer<Path> check) {
    return read(
        name,
        text -> {
          Path file = path(text);
          check.accept(file);
          return file;
        });
  }

  private <T> Optional<T> read(String name, Function<String, T> parse) {
    try {
      return isSet(name) ? Optional.of(parse.apply(variables.get(name))) : Optional.empty();
    } catch (KunciException e) {
      throw Errors.invalid(name + ": " + e.getMessage());
    }
  }

  private static Path path(String text) {
    try {
      return TextFile.locate("the value", Path.of(text));
    } catch (InvalidPathException e) {
      throw Errors.invalid("the value isn't a path: " + e.getReason());
    }
  }
}
