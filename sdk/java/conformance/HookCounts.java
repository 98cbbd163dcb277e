import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import kunci.client.Hooks;
import kunci.client.Loss;

/** Counts the calls of the hooks. */
final class HookCounts implements Hooks {
  private final AtomicInteger acquired = new AtomicInteger();
  private final AtomicInteger failed = new AtomicInteger();
  private final AtomicInteger released = new AtomicInteger();
  private final AtomicInteger lost = new AtomicInteger();

  @Override
  public void onAcquire(String resource, Duration waited, Optional<Throwable> error) {
    (error.isEmpty() ? acquired : failed).incrementAndGet();
  }

  @Override
  public void onRelease(String resource, Duration held) {
    released.incrementAndGet();
  }

  @Override
  public void onLoss(String resource, Loss reason) {
    lost.incrementAndGet();
  }

  @Override
  public String toString() {
    return "acquired=%s,failed=%s,released=%s,lost=%s".formatted(acquired, failed, released, lost);
  }
}
