package kunci.client;

import java.util.concurrent.CompletableFuture;

/**
 * Asks the cluster whether a release may stay closed for some time. Beyond the policy, every
 * process would run the job. It runs on the loop.
 */
final class AtLeastCheck {
  private AtLeastCheck() {}

  static void ask(
      Core core, String resource, String setting, long atLeast, CompletableFuture<Void> result) {
    Insisting.askOwner(
        new Routing(core, resource),
        new Request.CloseCheck(resource, atLeast),
        result,
        decided -> {
          if (decided.answer().ending().isPresent()) {
            result.complete(null);
          } else {
            result.completeExceptionally(error(setting, atLeast, decided.answer()));
          }
        });
  }

  private static KunciException error(String setting, long atLeast, Answer answer) {
    if (answer instanceof Answer.Refused refused && refused.code().equals("out_of_policy")) {
      return new KunciException(
          ErrorKind.INVALID,
          Certainty.NOT_APPLIED,
          Retry.NEVER,
          0,
          refused.code(),
          "%s is %s (%s): use less, or raise closeMsMax with `kunci policy`"
              .formatted(setting, Nanos.text(atLeast), refused.words()));
    }
    return Errors.of(answer).with(Certainty.NOT_APPLIED);
  }
}
