// Repeats a request while the page is visible, with at most one in flight.
import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { get, pauseAfter, type Answer } from "../api/call";

/** What is known of something that is asked for again and again. */
export interface Polled<T> {
  /** The last answer; it stays while later ones fail. */
  answer: Answer<T> | null;
  /** Why the last call failed; null when it didn't. */
  error: Error | null;
}

/** Asks until `signal`; `ask` is awaited before the pause, so a slow node isn't asked more. */
export function poll<T>(
  ask: (signal: AbortSignal) => Promise<Answer<T>>,
  everyMs: number,
  tell: (told: { answer: Answer<T> } | { error: Error }) => void,
): { stop: () => void; again: () => void } {
  const end = new AbortController();
  let wake = () => {};
  const onVisible = () => {
    if (!document.hidden) wake();
  };
  document.addEventListener("visibilitychange", onVisible);
  const run = async () => {
    while (!end.signal.aborted) {
      let pause = everyMs;
      try {
        const answer = await ask(end.signal);
        if (!end.signal.aborted) tell({ answer });
      } catch (error) {
        pause = pauseAfter(error, everyMs);
        if (!end.signal.aborted) tell({ error: error instanceof Error ? error : new Error(String(error)) });
      }
      await new Promise<void>((resolve) => {
        const timer = setInterval(() => {
          if (!document.hidden) wake();
        }, pause);
        wake = () => {
          clearInterval(timer);
          resolve();
        };
      });
    }
  };
  void run();
  return {
    stop: () => {
      end.abort();
      document.removeEventListener("visibilitychange", onVisible);
      wake();
    },
    again: () => wake(),
  };
}

/** What `GET path` answers, asked again `everyMs` after each answer. Another path or cell begins anew. */
export function usePoll<T>(path: string, everyMs: number, cell?: string): Polled<T> & { again: () => void } {
  const key = `${cell ?? ""} ${path}`;
  const [known, setKnown] = useState<Polled<T> & { key: string }>({ key, answer: null, error: null });
  const again = useRef(() => {});
  useEffect(() => {
    const polling = poll<T>(
      (signal) => get<T>(path, signal, cell),
      everyMs,
      (told) =>
        setKnown((before) => {
          const answer = before.key === key ? before.answer : null;
          return "answer" in told ? { key, answer: told.answer, error: null } : { key, answer, error: told.error };
        }),
    );
    again.current = polling.again;
    return polling.stop;
  }, [key, everyMs]);
  const ask = useCallback(() => again.current(), []);
  const current = known.key === key ? known : { answer: null, error: null };
  return { answer: current.answer, error: current.error, again: ask };
}
