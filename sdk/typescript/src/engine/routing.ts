// Brings one request to the cell that owns its name: it follows redirects, and waits while the name is moving.

import type { Cancellation } from "../cancellation.js";
import { hasKind, type KunciError } from "../errors.js";
import { steadyNow } from "../timers.js";
import type { Outcome } from "../wire/answer.js";
import { errorOf, isMoving, PAUSE_MS, type Refusal } from "../wire/refusal.js";
import type { Cell } from "./cell.js";
import type { Cells } from "./cells.js";
import { Retries, unavailable } from "./retries.js";

/** After this many redirects in a row the cells disagree, and each further one is followed after a pause. */
const REDIRECTS_MAX = 3;
const MOVING_PAUSE_MS_MIN = 10;

/** A cell's answer that the name is in another cell, or on its way there. */
export class NotHere {
  readonly refusal: Refusal;

  private constructor(refusal: Refusal) {
    this.refusal = refusal;
  }

  static from(outcome: Outcome): NotHere | undefined {
    return outcome.type === "refused" && (outcome.redirect || isMoving(outcome)) ? new NotHere(outcome) : undefined;
  }
}

export class Routing {
  readonly #cells: Cells;
  readonly #resource: string;
  readonly #cancellation: Cancellation;
  readonly #movingMsMax: number;
  readonly #beganAt = steadyNow();
  #cell: Cell;
  /** Whether nothing says so far that the cell owns the name. */
  #isGuess: boolean;
  #failures: Map<Cell, KunciError> | undefined;
  #redirects: { count: number; readonly retries: Retries } | undefined;

  constructor(cells: Cells, resource: string, cancellation: Cancellation, waitMs = 0) {
    this.#cells = cells;
    this.#resource = resource;
    this.#cancellation = cancellation;
    this.#movingMsMax = Math.max(waitMs, cells.home.settings.retryTimeoutMs);
    const routed = cells.routed(resource);
    this.#cell = routed ?? cells.entry;
    this.#isGuess = !routed;
  }

  /** Asks one cell after another, and returns the owner's answer. */
  async run<T>(ask: (cell: Cell) => Promise<T | NotHere>): Promise<T> {
    for (;;) {
      let answer: T | NotHere;
      try {
        answer = await ask(this.#cell);
      } catch (error) {
        this.#chooseSubstitute(error);
        continue;
      }
      if (!(answer instanceof NotHere)) {
        // The next call shouldn't wait for the failed cell again.
        if (this.#failures) this.#cells.routes.learn(this.#resource, this.#cell.index);
        return answer;
      }
      this.#isGuess = false;
      await (isMoving(answer.refusal) ? this.#waitForMove(answer.refusal) : this.#follow(answer.refusal));
    }
  }

  /** Throws the error unless another cell may own the name, or know who does. */
  #chooseSubstitute(error: unknown): void {
    if (!hasKind(error, "unreachable", "unavailable")) throw error;
    this.#cells.routes.forget(this.#resource, this.#cell.index);
    this.#failures ??= new Map();
    this.#failures.set(this.#cell, error);
    const next = this.#isGuess ? this.#cells.substitute(this.#failures) : undefined;
    if (!next) throw error;
    this.#cell = next;
  }

  async #follow(refusal: Refusal): Promise<void> {
    const owner = refusal.redirect && this.#cells.follow(this.#resource, refusal.redirect);
    if (!owner) throw errorOf(refusal);
    const failure = this.#failures?.get(owner);
    if (failure) {
      this.#cells.routes.forget(this.#resource, owner.index);
      throw failure;
    }
    this.#cell = owner;
    this.#redirects ??= { count: 0, retries: new Retries(owner.settings.retryTimeoutMs) };
    if (++this.#redirects.count <= REDIRECTS_MAX) return;
    const passing = { type: "passing", refusal, afterMs: PAUSE_MS } as const;
    this.#redirects.retries.note(passing);
    await this.#cancellation.sleep(this.#redirects.retries.pauseAfter(passing, steadyNow()));
  }

  async #waitForMove(refusal: Refusal): Promise<void> {
    // A move may take minutes, after which these say nothing.
    this.#redirects = this.#failures = undefined;
    const afterMs = Math.max(refusal.retryMs ?? PAUSE_MS, MOVING_PAUSE_MS_MIN);
    const leftMs = this.#beganAt + this.#movingMsMax - steadyNow();
    if (leftMs <= 0) throw unavailable({ type: "passing", refusal, afterMs }, this.#movingMsMax, "not_applied");
    await this.#cancellation.sleep(Math.min(afterMs, leftMs));
  }
}
