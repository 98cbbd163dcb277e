// Follows the holders that a forced release waits for, until each has let go or its lease has run out.
import { useEffect, useState } from "preact/hooks";
import { get, lockPath, type Answer } from "../api/call";
import type { ForcedBody, ForcedHolder, StatusBody } from "../api/types";
import { poll } from "./poll";

const EVERY_MS = 1_000;
/** A lock's status names at most this many forced holders. */
const NAMED_MAX = 16;

/** Those of the answer's holders that may still be working. A lock that can't be read counts as still waiting. */
export function useWaits(forced: Answer<ForcedBody> | null): ForcedHolder[] {
  const [over, setOver] = useState({ forced, count: 0 });
  const all = forced?.body.waitsFor ?? [];
  const count = over.forced === forced ? over.count : 0;
  const next = all[count];
  useEffect(() => {
    if (!next) return undefined;
    const polling = poll<StatusBody>(
      (ends) => get<StatusBody>(lockPath(next.resource), ends),
      EVERY_MS,
      (told) => {
        if ("error" in told) return;
        const named = told.answer.body.forced ?? [];
        if (named.length < NAMED_MAX && !named.some((one) => one.fencingToken === next.fencingToken)) setOver({ forced, count: count + 1 });
      },
    );
    return polling.stop;
  }, [forced, count]);
  return all.slice(count);
}
