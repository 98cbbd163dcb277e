package kunci.client.boot;

import java.lang.reflect.Method;
import java.lang.reflect.Parameter;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.ReactiveAdapter;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.Schedules;
import org.springframework.util.ReflectionUtils.MethodFilter;

/**
 * Refuses a bean with a {@link SchedulerLock} method whose work would run after its release, or
 * whose name is a template that nothing fills in.
 */
final class TaskCheck implements BeanPostProcessor {
  private static final Set<String> COROUTINES =
      Set.of("kotlinx.coroutines.Job", "kotlinx.coroutines.Deferred");

  /** Braces that are neither a placeholder of Spring nor an expression. */
  private static final Pattern TEMPLATE = Pattern.compile("(?<![$#])\\{[^{}]*}");

  private static final Pattern EXPRESSION = Pattern.compile("#\\{[^}]*}");
  private static final Pattern VARIABLE = Pattern.compile("(?U)#(\\w+)");

  private final ListableBeanFactory beans;

  TaskCheck(ListableBeanFactory beans) {
    this.beans = beans;
  }

  /** This comes before the scheduler's own step, which already calls a reactive method. */
  @Override
  public Object postProcessBeforeInitialization(Object bean, String name) {
    Class<?> type = AopProxyUtils.ultimateTargetClass(bean);
    if (AnnotationUtils.isCandidateClass(type, SchedulerLock.class)) {
      MethodFilter isTask =
          method -> AnnotatedElementUtils.hasAnnotation(method, SchedulerLock.class);
      MethodIntrospector.selectMethods(type, isTask).forEach(task -> check(type, task));
    }
    return bean;
  }

  private void check(Class<?> type, Method task) {
    checkName(type, task);
    if (isCoroutine(task)) {
      throw refusal(
          type, task, "is a coroutine or returns one", "use runBlocking in a plain function");
    }
    if (isScheduled(task) && isReactive(task)) {
      throw refusal(
          type,
          task,
          "returns " + task.getReturnType().getSimpleName(),
          "return void, and wait for the work in the method, for example with block()");
    }
    if (isAsync(type, task) && locksInScheduler(beans)) {
      throw refusal(
          type,
          task,
          "is @Async under ShedLock's PROXY_SCHEDULER",
          "use PROXY_METHOD, or remove @Async");
    }
  }

  private static void checkName(Class<?> type, Method task) {
    String name = AnnotatedElementUtils.findMergedAnnotation(task, SchedulerLock.class).name();
    Set<String> variables = variablesOf(task);
    // ShedLock leaves an unknown variable empty.
    boolean hasUnknownVariable =
        EXPRESSION
            .matcher(name)
            .results()
            .map(MatchResult::group)
            .flatMap(expression -> VARIABLE.matcher(expression).results())
            .anyMatch(variable -> !variables.contains(variable.group(1)));
    if (hasUnknownVariable || TEMPLATE.matcher(name).find()) {
      throw new IllegalStateException(
          ("the @SchedulerLock method %s.%s has the name %s, whose braces nothing fills in, so all"
                  + " calls would share one lock: write #{#p0} for the first argument, or its name"
                  + " instead of p0 if you compile with -parameters, or ${name} for a property")
              .formatted(type.getName(), task.getName(), name));
    }
  }

  /** Returns the variables that an expression in the task's name can use. */
  private static Set<String> variablesOf(Method task) {
    Set<String> variables = new HashSet<>(List.of("this", "root"));
    Parameter[] parameters = task.getParameters();
    for (int i = 0; i < parameters.length; i++) {
      variables.addAll(List.of(parameters[i].getName(), "p" + i, "a" + i));
    }
    // Kotlin keeps the names in metadata of its own.
    Optional.ofNullable(new DefaultParameterNameDiscoverer().getParameterNames(task))
        .ifPresent(names -> variables.addAll(Arrays.asList(names)));
    return variables;
  }

  /** With PROXY_METHOD, Spring changes the thread first, and the new thread takes the lock. */
  static boolean locksInScheduler(ListableBeanFactory beans) {
    return Arrays.stream(beans.getBeanNamesForType(Advisor.class, true, false))
        .map(beans::getType)
        .anyMatch(
            type ->
                type != null && type.getSimpleName().equals("SchedulerProxyScheduledLockAdvisor"));
  }

  private static boolean isCoroutine(Method task) {
    return COROUTINES.contains(task.getReturnType().getName())
        || Arrays.stream(task.getParameterTypes())
            .anyMatch(type -> type.getName().equals("kotlin.coroutines.Continuation"));
  }

  private static boolean isScheduled(Method task) {
    return AnnotatedElementUtils.hasAnnotation(task, Scheduled.class)
        || AnnotatedElementUtils.hasAnnotation(task, Schedules.class);
  }

  /** Spring calls such a method once, and subscribes to its result for each run. */
  private static boolean isReactive(Method task) {
    ReactiveAdapter adapter =
        ReactiveAdapterRegistry.getSharedInstance().getAdapter(task.getReturnType());
    return adapter != null && adapter.getDescriptor().isDeferred();
  }

  private static boolean isAsync(Class<?> type, Method task) {
    return AnnotatedElementUtils.hasAnnotation(task, Async.class)
        || AnnotatedElementUtils.hasAnnotation(type, Async.class);
  }

  private static IllegalStateException refusal(
      Class<?> type, Method task, String found, String remedy) {
    return new IllegalStateException(
        "the @SchedulerLock method %s.%s %s, so its work would run after its lock is released: %s"
            .formatted(type.getName(), task.getName(), found, remedy));
  }
}
