// Login and logout.
import { computed, signal } from "@preact/signals";
import { get, post, Refusal, sendWithEveryCall, Unanswered, whenUnauthenticated } from "../api/call";
import type { WhoAmIBody } from "../api/types";
import { noteOwnCell } from "./cells";
import { askAgain, denied } from "./cluster";
import { poll } from "./poll";
import { go, route } from "./route";

const EVERY_MS = 10_000;
const AGAIN_MS = 1_000;
const NOT_ACCEPTED = "The cluster doesn't accept this access token: it is wrong, was removed or has expired. Use another one.";

/** Null until the node has said it, and while it doesn't know who asks. */
export const who = signal<WhoAmIBody | null>(null);

/** Whether the page sends the access token itself, because the cluster couldn't begin a session. */
export const awaitsSession = signal(false);

/** A logout that no node has confirmed yet: `sending` during the first attempt, and `unconfirmed` after that. */
export const logout = signal<"sending" | "unconfirmed" | null>(null);

export const needsLogin = computed(() => logout.value !== null || denied.value?.isUnauthenticated === true);

/**
 * A cookie without a secret. `in` says that this browser has logged in, which no node can say without a leader. `out` makes every
 * node ignore the session cookie, which no script can remove. A node that gets the logout removes both cookies.
 */
const STATE_COOKIE = "__Host-kunci-login";
/** Longer than any session, in seconds. */
const STATE_KEPT_S = 24 * 60 * 60;

function loginState(): string | undefined {
  return document.cookie.split("; ").find((cookie) => cookie.startsWith(`${STATE_COOKIE}=`))?.slice(STATE_COOKIE.length + 1);
}

function setLoginState(state: "in" | "out"): void {
  document.cookie = `${STATE_COOKIE}=${state}; Path=/; Max-Age=${STATE_KEPT_S}; Secure; SameSite=Strict`;
}

/** Whether this browser has logged in, and hasn't logged out since. The login may have ended meanwhile. */
export function hasLoggedIn(): boolean {
  return awaitsSession.value || loginState() === "in";
}

export function start(): void {
  if (loginState() === "out") void completeLogout();
  whenUnauthenticated(() => {
    if (!needsLogin.value) askAgain();
  });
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

/**
 * Turns an access token into a session, which only the browser's cookie has: no script can read it, and this page keeps
 * neither, except while the cluster has no leader. Fails with what to do.
 */
export async function logIn(token: string): Promise<void> {
  if (!/^kunci_[0-9a-f]{16}_[\w-]{43}$/.test(token)) {
    throw new Error("This isn't a complete access token, which begins with kunci_ and has 66 characters.");
  }
  // The new cookie would replace the only means to end the old session.
  if (loginState() === "out" && (await sendLogout())) logout.value = null;
  try {
    await post("login", {}, { authorization: `Bearer ${token}` });
  } catch (error) {
    if (isUnavailable(error)) return logInWithoutLeader(token);
    if (!(error instanceof Refusal && error.isUnauthenticated)) throw error;
    throw new Error(NOT_ACCEPTED);
  }
  setLoginState("in");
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
  for (;;) {
    await pause();
    if (!awaitsSession.value) return;
    try {
      await post("login", {});
      // The user may have logged out while the login was on its way.
      setLoginState(awaitsSession.value ? "in" : "out");
      return begin();
    } catch (error) {
      if (!isUnavailable(error)) return begin();
    }
  }
}

/** The logout takes effect in this browser at once, whether or not a node can be reached. */
export async function logOut(): Promise<void> {
  setLoginState("out");
  sendWithEveryCall(null);
  awaitsSession.value = false;
  logout.value = "sending";
  if (await sendLogout()) begin();
  else await completeLogout();
}

/** Repeats the logout until a node has taken it. The page isn't reloaded then, because somebody may be typing a token. */
async function completeLogout(): Promise<void> {
  logout.value = "unconfirmed";
  while (loginState() === "out" && !(await sendLogout())) await pause();
  who.value = null;
  logout.value = null;
  askAgain();
}

/** Whether a node has removed the cookies. It does so even if it refuses the call, and then ends the session later. */
async function sendLogout(): Promise<boolean> {
  await post("logout", {}).catch(() => {});
  return loginState() !== "out";
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
}

/** Begins the page anew: nothing is left of what the one before saw. */
function begin(): void {
  if (route.value.view === "login") go("#/cluster", true);
  location.reload();
}
