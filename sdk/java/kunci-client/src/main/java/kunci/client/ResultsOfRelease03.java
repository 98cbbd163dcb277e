package kunci.client;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/** For programs of 0.3.0, whose bodies keep their lock by futures in an array or a collection. */
final class ResultsOfRelease03 {
  static final String DEPRECATED =
      "is kept for a collection of futures, which is deprecated: return one future for them all";

  /** The JDK's classes, except its views of arbitrary collections, which may query a database. */
  private static final Pattern IN_MEMORY =
      Pattern.compile(
          "java\\.util\\.(concurrent\\.)?"
              + "(?!Collections\\$(?!Singleton)|Abstract|ReverseOrder|Sequenced)[\\w$]+");

  private ResultsOfRelease03() {}

  /** Passes on each future that isn't in {@code seen}. A result may contain itself. */
  static void forEachFutureIn(Object result, Set<Object> seen, Consumer<Object> action) {
    List<Object> values = new ArrayList<>(Arrays.asList(new Object[] {result}));
    while (!values.isEmpty()) {
      Object value = values.remove(values.size() - 1);
      if (WorkEnd.isFuture(value) && seen.add(value)) {
        action.accept(value);
      } else if (value instanceof Optional<?> optional) {
        optional.ifPresent(values::add);
      } else if (value instanceof Object[] array && seen.add(value)) {
        values.addAll(Arrays.asList(array));
      } else if (value instanceof Collection<?> all && isInMemory(all) && seen.add(value)) {
        values.addAll(all);
      } else if (value instanceof Map<?, ?> map && isInMemory(map) && seen.add(value)) {
        values.addAll(map.keySet());
        values.addAll(map.values());
      }
    }
  }

  private static boolean isInMemory(Object collection) {
    return IN_MEMORY.matcher(collection.getClass().getName()).matches();
  }
}
