package kunci.client;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.BaseStream;
import java.util.stream.DoubleStream;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import java.util.stream.Stream;

/** Handles a body that returns lazy work, such as a stream. {@link WorkEnd} handles futures. */
final class Unfinished {
  /** This keeps an endless stream from using up the memory. */
  private static final int ELEMENTS_MAX = 1_000_000;

  /** The types that begin their work at a subscription. The library depends on none of them. */
  private static final Set<String> REACTIVE =
      Set.of(
          "java.util.concurrent.Flow$Publisher",
          "org.reactivestreams.Publisher",
          "io.reactivex.rxjava3.core.CompletableSource",
          "io.reactivex.rxjava3.core.MaybeSource",
          "io.reactivex.rxjava3.core.ObservableSource",
          "io.reactivex.rxjava3.core.SingleSource",
          "io.smallrye.mutiny.Uni",
          "kotlinx.coroutines.flow.Flow");

  private static final int WARNINGS_MAX = 1_024;
  private static final Set<String> WARNED = ConcurrentHashMap.newKeySet();

  private Unfinished() {}

  /** Runs the steps of a stream now, and warns of a reactive type. Other results pass. */
  @SuppressWarnings("unchecked")
  static <T> T evaluate(HeldLock lock, T result) {
    if (result instanceof BaseStream<?, ?> stream) {
      try {
        BaseStream<?, ?> copy = copyOf(stream).onClose(stream::close);
        return (T) (stream.isParallel() ? copy.parallel() : copy);
      } catch (RuntimeException e) {
        stream.close();
        throw e;
      }
    }
    if (result != null && isReactive(result.getClass())) {
      warnOfReactiveType(lock);
    }
    return result;
  }

  private static void warnOfReactiveType(HeldLock lock) {
    String message =
        "the lock on "
            + lock.resource()
            + " doesn't cover the reactive type that its body has returned";
    if (WARNED.size() < WARNINGS_MAX && WARNED.add(message)) {
      lock.core.workers.warn(message);
    }
  }

  private static BaseStream<?, ?> copyOf(BaseStream<?, ?> stream) {
    if (stream instanceof IntStream ints) {
      return listOf(ints.boxed()).stream().mapToInt(Integer::intValue);
    }
    if (stream instanceof LongStream longs) {
      return listOf(longs.boxed()).stream().mapToLong(Long::longValue);
    }
    if (stream instanceof DoubleStream doubles) {
      return listOf(doubles.boxed()).stream().mapToDouble(Double::doubleValue);
    }
    return listOf((Stream<?>) stream).stream();
  }

  private static <T> List<T> listOf(Stream<T> stream) {
    List<T> elements = stream.limit(ELEMENTS_MAX + 1).toList();
    if (elements.size() > ELEMENTS_MAX) {
      throw Errors.invalid(
          "the body returned a stream of more than a million elements, whose steps would run after"
              + " its lock is released: consume it in the body");
    }
    return elements;
  }

  private static boolean isReactive(Class<?> type) {
    return REACTIVE.contains(type.getName())
        || Stream.concat(Stream.of(type.getSuperclass()), Arrays.stream(type.getInterfaces()))
            .filter(Objects::nonNull)
            .anyMatch(Unfinished::isReactive);
  }
}
