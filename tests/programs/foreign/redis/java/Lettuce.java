import java.util.List;
import java.util.stream.Stream;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** The connections of the libraries that build on Spring Data Redis, one factory for each client. */
final class Lettuce {
  static final List<LettuceConnectionFactory> CLIENTS = Stream.generate(Lettuce::connect).limit(LockChecks.CLIENTS).toList();

  private static LettuceConnectionFactory connect() {
    var factory = new LettuceConnectionFactory(Ground.HOST, Ground.PORT);
    factory.afterPropertiesSet();
    // Now, and not within a test: the first connection loads classes for seconds.
    try (var connection = factory.getConnection()) {
      connection.ping();
    }
    return factory;
  }
}
