// Login, logout and the user's rights. The rights only decide which buttons appear; the node enforces them.
import { signal } from "@preact/signals";
import { get, post, Refusal, sendWithEveryCall, Unanswered } from "../api/call";
import type { WhoAmIBody } from "../api/types";
import { noteOwnCell } from "./cells";
import { askAgain } from "./cluster";
import { poll } from "./poll";
import { go, route } from "./route";

const EVERY_MS = 10_000;
const LOGIN_AGAIN_MS = 1_000;
const NOT_ACCEPTED = "The cluster doesn't accept this access token: it is wrong, was removed or has expired. Use another one.";

/** Null until the node has said it, and while it doesn't know who asks. */
export const who = signal<WhoAmIBody | null>(null);

/** Whether the page sends the access token itself, because the cluster couldn't begin a session. */
export const awaitsSession = signal(false);

export function start(): void {
  poll<WhoAmIBody>(
    (ends) => get<WhoAmIBody>("whoami", ends),
    EVERY_MS,
    (told) => {
      if ("answer" in told) {
        who.value = told.answer.body;
        noteOwnCell(told.answer);
      } else if (told.error instanceof Refusal && told.error.isDenied) who.value = null;
    },
  );
}

/** Whether a rule allows this. Who had to prove nothing may do everything. */
export function may(right: string, resource: string): boolean {
  const me = who.value;
  if (!me) return false;
  if (me.caller === undefined) return true;
  return me.rules.some(
    (rule) =>
      rule.rights.includes(right) &&
      (rule.prefix === undefined ? rule.resource === resource : resource.startsWith(rule.prefix)),
  );
}

/**
 * Turns an access token into a session, which only the browser's cookie has: no script can read it, and this page keeps
 * neither, except while the cluster has no leader. Fails with what to do.
 */
export async function logIn(token: string): Promise<void> {
  if (!/^kunci_[0-9a-f]{16}_[\w-]{43}$/.test(token)) {
    throw new Error("This isn't a complete access token, which begins with kunci_ and has 66 characters.");
  }
  try {
    await post("login", {}, { authorization: `Bearer ${token}` });
  } catch (error) {
    if (isUnavailable(error)) return logInWithoutLeader(token);
    if (!(error instanceof Refusal && error.isUnauthenticated)) throw error;
    throw new Error(NOT_ACCEPTED);
  }
  try {
    await get("whoami");
  } catch (error) {
    if (!(error instanceof Refusal && error.isUnauthenticated)) throw error;
    throw new Error("Your browser didn't keep the session. Allow cookies for this page, and open it with https://.");
  }
  begin();
}

function isUnavailable(error: unknown): boolean {
  return error instanceof Unanswered || (error instanceof Refusal && [429, 503].includes(error.status));
}

/** A session is a write to the log. Without one, the node still shows its own view of the cluster to a token that it knows. */
async function logInWithoutLeader(token: string): Promise<void> {
  sendWithEveryCall(token);
  try {
    await get("cluster");
  } catch (error) {
    const code = error instanceof Refusal ? error.problem.code : undefined;
    // The banner explains a missing right.
    if (code !== "forbidden") {
      sendWithEveryCall(null);
      throw code === "unauthenticated" ? new Error(NOT_ACCEPTED) : error;
    }
  }
  awaitsSession.value = true;
  if (route.value.view === "login") go("#/cluster", true);
  askAgain();
  void completeLogin();
}

/** Repeats the login until the cluster has accepted or refused it. The reload then forgets the access token. */
async function completeLogin(): Promise<void> {
  for (let isOver = false; !isOver; ) {
    await new Promise((resolve) => setTimeout(resolve, LOGIN_AGAIN_MS));
    isOver = await post("login", {}).then(
      () => true,
      (error: unknown) => !isUnavailable(error),
    );
  }
  begin();
}

export async function logOut(): Promise<void> {
  try {
    await post("logout", {});
  } finally {
    begin();
  }
}

/** Begins the page anew: nothing is left of what the one before saw. */
function begin(): void {
  if (route.value.view === "login") go("#/cluster", true);
  location.reload();
}
