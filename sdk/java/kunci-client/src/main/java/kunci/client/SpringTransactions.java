package kunci.client;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.HashSet;
import java.util.Set;

/**
 * Follows the calling thread's transaction, if the program has Spring. It uses reflection, so that
 * the library has no dependency.
 */
record SpringTransactions(
    Class<?> synchronization, Method hasTransaction, Method hasSynchronization, Method register) {
  /** Null without Spring's transactions. */
  static final SpringTransactions FOUND = find();

  /** Spring's {@code TransactionSynchronization.STATUS_COMMITTED}. */
  private static final int COMMITTED = 0;

  interface Listener {
    /** Comes before a commit that may write. An exception turns that into a rollback. */
    void beforeCommit();

    /** Comes when a rollback to a savepoint undoes what was written before the listener came. */
    void rolledBack();

    void ended(boolean isCommitted);
  }

  /** Adds a listener, unless the thread is in no transaction whose end is still to come. */
  boolean listen(Listener listener) {
    try {
      if (!(boolean) hasTransaction.invoke(null) || !(boolean) hasSynchronization.invoke(null)) {
        return false;
      }
      register.invoke(
          null,
          Proxy.newProxyInstance(
              synchronization.getClassLoader(),
              new Class<?>[] {synchronization},
              handlerFor(listener)));
      return true;
    } catch (ReflectiveOperationException e) {
      throw new IllegalStateException("can't follow Spring's transaction", e);
    }
  }

  private static InvocationHandler handlerFor(Listener listener) {
    // A rollback to any other savepoint undoes what was written before the listener came.
    Set<Object> laterSavepoints = new HashSet<>();
    return (proxy, method, arguments) ->
        switch (method.getName()) {
          case "beforeCommit" -> {
            boolean isReadOnly = (boolean) arguments[0];
            if (!isReadOnly) {
              listener.beforeCommit();
            }
            yield null;
          }
          case "savepoint" -> {
            laterSavepoints.add(arguments[0]);
            yield null;
          }
          case "savepointRollback" -> {
            if (!laterSavepoints.contains(arguments[0])) {
              listener.rolledBack();
            }
            yield null;
          }
          case "afterCompletion" -> {
            listener.ended((int) arguments[0] == COMMITTED);
            yield null;
          }
          case "equals" -> proxy == arguments[0];
          case "hashCode" -> System.identityHashCode(proxy);
          case "toString" -> "the release of a kunci lock";
          default -> InvocationHandler.invokeDefault(proxy, method, arguments);
        };
  }

  private static SpringTransactions find() {
    try {
      Class<?> manager =
          Class.forName(
              "org.springframework.transaction.support.TransactionSynchronizationManager");
      Class<?> synchronization =
          Class.forName("org.springframework.transaction.support.TransactionSynchronization");
      return new SpringTransactions(
          synchronization,
          manager.getMethod("isActualTransactionActive"),
          manager.getMethod("isSynchronizationActive"),
          manager.getMethod("registerSynchronization", synchronization));
    } catch (ReflectiveOperationException | LinkageError noSpring) {
      return null;
    }
  }
}
