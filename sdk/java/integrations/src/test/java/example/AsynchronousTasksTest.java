package example;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Flow;
import java.util.concurrent.TimeoutException;
import kotlin.coroutines.Continuation;
import kunci.client.Client;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import kunci.client.shedlock.KunciLockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/** Tests the starter with methods that return before their work has ended. */
@ExtendWith(KunciExtension.class)
class AsynchronousTasksTest {
  private final TestServer kunci;
  private final Client observer;

  @EnableAutoConfiguration
  @EnableScheduling
  @EnableAsync
  static class Application {}

  static class MonoTask {
    @Scheduled(fixedRate = 1_000)
    @SchedulerLock(name = "job")
    public Mono<Void> job() {
      return Mono.empty();
    }
  }

  static class FluxTask {
    @Scheduled(fixedRate = 1_000)
    @Scheduled(fixedRate = 3_000)
    @SchedulerLock(name = "job")
    Flux<Integer> job() {
      return Flux.just(1);
    }
  }

  static class InheritedTask extends MonoTask {}

  static class PublisherTask {
    @Scheduled(fixedRate = 1_000)
    @SchedulerLock(name = "job")
    public Flow.Publisher<Void> job() {
      return subscriber -> {};
    }
  }

  /** This is what Kotlin makes of {@code suspend fun job()}. */
  static class SuspendingTask {
    @SchedulerLock(name = "job")
    public Object job(Continuation<Object> continuation) {
      return null;
    }
  }

  static class LaunchingTask {
    @SchedulerLock(name = "job")
    public kotlinx.coroutines.Job job() {
      return null;
    }
  }

  @SuppressWarnings("removal")
  @EnableSchedulerLock(
      defaultLockAtMostFor = "1h",
      interceptMode = EnableSchedulerLock.InterceptMode.PROXY_SCHEDULER)
  static class AsyncTaskLockedByScheduler {
    @Async
    @Scheduled(fixedRate = 1_000)
    @SchedulerLock(name = "job")
    public void job() {}
  }

  static class TemplateTask {
    @SchedulerLock(name = "report/{customer}")
    public void job(String customer) {}
  }

  static class MisspeltTask {
    @SchedulerLock(name = "report/#{#custmer}")
    public void job(String customer) {}
  }

  static class Tasks {
    @SchedulerLock(name = "${task.name:report}/#{#customer}/#{#p1}")
    public String resourceFor(String customer, int year) {
      return KunciLockProvider.currentLock().resource();
    }

    @SchedulerLock(name = "job", lockAtLeastFor = "10m")
    public Object returning(Object work) {
      return work;
    }

    @SchedulerLock(name = "job")
    public void joining(CompletableFuture<?> work) {
      work.join();
    }

    @Async
    @SchedulerLock(name = "job")
    public void elsewhere(Runnable work) {
      work.run();
    }
  }

  @EnableSchedulerLock(defaultLockAtMostFor = "1h")
  static class TasksWithOwnSettings extends Tasks {}

  AsynchronousTasksTest(TestServer kunci) {
    this.kunci = kunci;
    observer = kunci.client();
    kunci.freeze();
  }

  @ParameterizedTest
  @ValueSource(
      classes = {
        MonoTask.class,
        FluxTask.class,
        InheritedTask.class,
        PublisherTask.class,
        SuspendingTask.class,
        LaunchingTask.class,
        TemplateTask.class,
        MisspeltTask.class,
        AsyncTaskLockedByScheduler.class
      })
  void aTaskThatCannotBeLockedStopsTheStart(Class<?> task) {
    Throwable error = assertThrows(RuntimeException.class, () -> run(task).close());
    String message = NestedExceptionUtils.getMostSpecificCause(error).getMessage();
    assertTrue(
        message.startsWith("the @SchedulerLock method " + task.getName() + ".job "), message);
    assertEquals(List.of(), kunci.journal());
  }

  @ParameterizedTest
  @ValueSource(classes = {Tasks.class, TasksWithOwnSettings.class})
  void aReturnedFutureKeepsItsLockThroughTheShutdown(Class<?> tasks) throws Exception {
    var work = new CompletableFuture<Void>();
    try (var context = run(tasks)) {
      context.getBean(Tasks.class).returning(work);
    }
    assertHeldUntil(work);
    assertEquals(10, observer.status("shedlock/job").lockDelay().plusSeconds(30).toMinutes());
  }

  @Test
  void aNameDependsOnPropertiesAndArguments() {
    try (var context = run(Tasks.class)) {
      assertEquals(
          "shedlock/report/acme/2027", context.getBean(Tasks.class).resourceFor("acme", 2027));
    }
  }

  @Test
  void aMethodThatFailsByATimeoutSendsNoRelease() {
    try (var context = run(Tasks.class)) {
      Tasks tasks = context.getBean(Tasks.class);
      assertThrows(
          CompletionException.class,
          () -> tasks.joining(CompletableFuture.failedFuture(new TimeoutException())));
    }
    assertTrue(observer.status("shedlock/job").isHeld());
  }

  @Test
  void anAsyncMethodKeepsItsLockThroughTheShutdown() throws Exception {
    var started = new CompletableFuture<Void>();
    var work = new CompletableFuture<Void>();
    try (var context = run(Tasks.class)) {
      context
          .getBean(Tasks.class)
          .elsewhere(
              () -> {
                started.complete(null);
                work.join();
              });
      started.get();
    }
    assertHeldUntil(work);
  }

  @Test
  void aMethodThatHasReturnedIsDoneWhateverItsResultIs() {
    try (var context = run(Tasks.class)) {
      Object loaded = Flux.fromIterable(List.of(1, 2));
      assertEquals(loaded, context.getBean(Tasks.class).returning(loaded));
    }
    assertEquals(10, observer.status("shedlock/job").lockDelay().plusSeconds(30).toMinutes());
  }

  private void assertHeldUntil(CompletableFuture<Void> work) throws InterruptedException {
    assertTrue(observer.status("shedlock/job").isHeld());
    work.complete(null);
    while (observer.status("shedlock/job").isHeld()) {
      Thread.sleep(10);
    }
  }

  private ConfigurableApplicationContext run(Class<?> tasks) {
    return new SpringApplication(Application.class, tasks)
        .run(
            "--kunci.client.endpoints=" + kunci.endpoint(),
            "--spring.lifecycle.timeout-per-shutdown-phase=100ms");
  }
}
