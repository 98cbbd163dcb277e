package kunci.client.junit;

import java.util.function.Supplier;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Gives a {@link TestServer} to each test that has a parameter of that type, and closes it after
 * the test. It needs JUnit 5.13 or later.
 *
 * <p>Register it with {@code @ExtendWith(KunciExtension.class)}, or with
 * {@code @RegisterExtension}. A test shares its server with its {@code @BeforeEach} and
 * {@code @AfterEach} methods and its constructor. When a {@code @BeforeAll} method asks for a
 * server, all tests of the class share that one.
 */
public final class KunciExtension implements ParameterResolver {
  private static final Namespace NAMESPACE = Namespace.create(KunciExtension.class);

  private final Supplier<TestServer> starter;

  /** Makes an extension whose servers require no access token. */
  public KunciExtension() {
    this(TestServer::start);
  }

  private KunciExtension(Supplier<TestServer> starter) {
    this.starter = starter;
  }

  /** Makes an extension whose servers require an access token. */
  public static KunciExtension withAccess() {
    return new KunciExtension(TestServer::startWithAccess);
  }

  @Override
  public ExtensionContextScope getTestInstantiationExtensionContextScope(ExtensionContext root) {
    return ExtensionContextScope.TEST_METHOD;
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == TestServer.class;
  }

  @Override
  public TestServer resolveParameter(ParameterContext parameter, ExtensionContext context) {
    // JUnit closes what is in the store when the test or the class has ended.
    return context
        .getStore(NAMESPACE)
        .getOrComputeIfAbsent(this, key -> starter.get(), TestServer.class);
  }
}
