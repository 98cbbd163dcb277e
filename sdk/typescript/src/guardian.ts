// Finds out whether this process runs under `kunci guard`, which ends its sessions once it has exited.

import { readFileSync } from "node:fs";

/** The walk stops here, in case process ids are reused while it runs. */
const ANCESTORS_MAX = 1_024;

/**
 * Returns the guard in the value of `KUNCI_GUARD`, if the process that it names is an ancestor of this one.
 * Environments get copied, and the guardian of other processes would end the sessions while this one still works.
 */
export function guardOfAncestor(value = ""): string | undefined {
  const [, guardian, startedAt, guard] = /^(\d+)\.(\d+)\.([\w-]{22})$/.exec(value) ?? [];
  if (guard === undefined) return undefined;
  let pid = statOf("self")?.parent;
  for (let count = 0; pid !== undefined && count < ANCESTORS_MAX; count++) {
    const stat = statOf(pid);
    if (pid === guardian) return stat?.startedAt === startedAt ? guard : undefined;
    pid = stat?.parent;
  }
  return undefined;
}

/** Returns fields 4 and 22 of a process's status, or nothing without such a process or without `/proc`. */
function statOf(pid: string): { parent: string | undefined; startedAt: string | undefined } | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    // Field 2 is the program's name in parentheses, which may contain spaces and parentheses.
    const fromThird = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return { parent: fromThird[4 - 3], startedAt: fromThird[22 - 3] };
  } catch {
    return undefined;
  }
}
