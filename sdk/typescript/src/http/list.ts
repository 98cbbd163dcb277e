// Reads all pages of the list of locks.

import { wrongAnswer } from "../errors.js";
import type { Listing } from "../status.js";
import type { HttpApi } from "./api.js";
import { parsePage } from "./bodies.js";

const PAGE_LOCKS_MAX = 1_000;

export async function list(api: HttpApi, prefix: string, signal: AbortSignal): Promise<Listing> {
  const getPage = (after?: string, cluster?: string) =>
    api.get({
      path: "/locks",
      query: { prefix, after, limit: PAGE_LOCKS_MAX },
      cluster,
      signal,
      read: async (exchange) => ({ ...parsePage(await exchange.text()), cluster: exchange.cluster }),
    });
  const first = await getPage();
  const locks = [...first.locks];
  for (let after = first.next; after !== undefined; ) {
    const page = await getPage(after, first.cluster);
    if (page.next === after) throw wrongAnswer();
    locks.push(...page.locks);
    after = page.next;
  }
  return { locks, revision: first.revision, ...(first.cursor && { cursor: first.cursor }) };
}
