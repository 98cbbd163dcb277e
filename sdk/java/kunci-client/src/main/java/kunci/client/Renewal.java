package kunci.client;

/** The result of one try to renew. */
sealed interface Renewal {
  /** The lease lasts {@code remaining} from {@code sentAt}. */
  record Renewed(long sentAt, long remaining, boolean isFinal, long queueLength)
      implements Renewal {}

  /** One of so many connections gave no answer, or none yet. */
  record NoAnswer(int connections) implements Renewal {}

  /** A server can't decide now. Asking the others at once would only add load. */
  record Refused(int connections) implements Renewal {}

  record Ended(Loss how) implements Renewal {}

  static Renewal of(Outcome outcome, int connections) {
    if (outcome instanceof Outcome.Decided decided) {
      if (decided.answer() instanceof Answer.Renewed renewed) {
        return new Renewed(
            decided.sentAt() - Clock.RESOLUTION,
            Nanos.ofMillis(renewed.ttlMs()),
            renewed.isFinal(),
            renewed.queueLength());
      }
      return decided.answer().ending().<Renewal>map(Ended::new).orElse(new Refused(connections));
    }
    return outcome instanceof Outcome.Passing
        ? new Refused(connections)
        : new NoAnswer(connections);
  }
}
