// Sends requests to the node's HTTP API and turns failures into errors.
import type { Problem } from "./types";

/** An answer, and when it was asked for: what it says of remaining times counts from before that. */
export interface Answer<T> {
  body: T;
  /** On the page's clock, in ms. */
  sentAt: number;
  /** In a federation: the cell that answered. */
  cell?: string | undefined;
}

/** The node answered, and refused. */
export class Refusal extends Error {
  constructor(
    readonly status: number,
    readonly problem: Problem,
  ) {
    super(problem.detail ?? problem.title);
    this.name = "Refusal";
  }

  /** The node doesn't know who asks. */
  get isUnauthenticated(): boolean {
    return this.problem.code === "unauthenticated";
  }

  /** Refused for who asks, and not for what was asked. */
  get isDenied(): boolean {
    return this.isUnauthenticated || this.problem.code === "forbidden";
  }
}

const DENIED_EVERY_MS = 10_000;

/** How long to wait until the same is asked again. After a denial that is longer, because the audit log has a line for each. */
export function pauseAfter(error: unknown, everyMs: number): number {
  return error instanceof Refusal && error.isDenied ? Math.max(everyMs, DENIED_EVERY_MS) : everyMs;
}

/** No answer came: whether a change took effect isn't known. */
export class Unanswered extends Error {
  override name = "Unanswered";
}

/** The node holds a call for about a second while a leader is elected. */
const WITHIN_MS = 4_000;

/** An access token that takes the place of a session while the cluster can't begin one. Only this variable has it. */
let bearer: Record<string, string> = {};

export function sendWithEveryCall(token: string | null): void {
  bearer = token === null ? {} : { authorization: `Bearer ${token}` };
}

let onUnauthenticated = () => {};

/** `notice` is called for each answer that says that the node doesn't know who asks. */
export function whenUnauthenticated(notice: () => void): void {
  onUnauthenticated = notice;
}

export function lockPath(resource: string, rest = "", parameters: Record<string, string> = {}): string {
  return resourcePath("locks", resource, rest, parameters);
}

export function jobPath(resource: string): string {
  return resourcePath("jobs", resource, "", {});
}

/** A browser removes the segments `.` and `..` from a path, however they are encoded. So these two names go into the query. */
function resourcePath(start: string, resource: string, rest: string, parameters: Record<string, string>): string {
  const isDots = resource === "." || resource === "..";
  const query = String(new URLSearchParams(isDots ? { resource, ...parameters } : parameters));
  return `${start}/${isDots ? "-" : encodeURIComponent(resource)}${rest}${query && `?${query}`}`;
}

/** The header that sends a request to one cell. A valid name needs no encoding, and the node refuses any other. */
export function cellHeader(cell: string | undefined): Record<string, string> {
  return cell === undefined ? {} : { "kunci-cell": encodeURIComponent(cell) };
}

export async function get<T>(path: string, signal?: AbortSignal, cell?: string): Promise<Answer<T>> {
  const { response, sentAt } = await ask(path, { headers: cellHeader(cell) }, signal);
  return read<T>(response, sentAt);
}

export async function getText(path: string, signal?: AbortSignal, cell?: string): Promise<Answer<string>> {
  const { response, sentAt } = await ask(path, { headers: cellHeader(cell) }, signal);
  if (!response.ok) return read<string>(response, sentAt);
  return { body: await finished(response.text()), sentAt };
}

/** Declared as JSON, which a page of another site can't send: see docs/http.md. */
export async function post<T>(path: string, body: unknown, more: Record<string, string> = {}): Promise<Answer<T>> {
  const headers = { "content-type": "application/json", ...more };
  const { response, sentAt } = await ask(path, { method: "POST", headers, body: JSON.stringify(body) });
  return read<T>(response, sentAt);
}

async function ask(path: string, init: RequestInit, signal?: AbortSignal) {
  const sentAt = performance.now();
  const late = AbortSignal.timeout(WITHIN_MS);
  const ends = signal ? AbortSignal.any([signal, late]) : late;
  const asked = fetch(`./${path}`, { ...init, headers: { ...bearer, ...init.headers }, cache: "no-store", credentials: "same-origin", signal: ends });
  return { response: await finished(asked), sentAt };
}

async function finished<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof DOMException && error.name === "AbortError") throw error;
    const late = error instanceof DOMException && error.name === "TimeoutError";
    throw new Unanswered(late ? `no answer within ${WITHIN_MS / 1000} s` : "the node can't be reached");
  }
}

async function read<T>(response: Response, sentAt: number): Promise<Answer<T>> {
  const text = await finished(response.text());
  let body: unknown;
  try {
    body = JSON.parse(text);
  } catch {
    throw new Unanswered(`the response (status ${response.status}) isn't JSON, so it may come from a proxy`);
  }
  if (!response.ok) {
    const refusal = new Refusal(response.status, body as Problem);
    if (refusal.isUnauthenticated) onUnauthenticated();
    throw refusal;
  }
  return { body: body as T, sentAt, cell: response.headers.get("kunci-cell") ?? undefined };
}
