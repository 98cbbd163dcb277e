// The frame of every view: its title, the age of its data, and the curl commands that get the same data.
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Refusal } from "../api/call";
import { chosenCell } from "../state/cells";
import { now } from "../state/clock";
import { OLD_MS } from "../state/cluster";
import type { Polled } from "../state/poll";
import { who } from "../state/session";
import { CellChoice, ServingCells, type CellScope } from "./cell-choice";
import { duration, quoted } from "./words";

interface Seen {
  polled: Polled<object & { revision?: number; cursor?: string }>;
  /** How often it is asked for, in ms. */
  everyMs: number;
}

/** Which state is shown, and whether it is old. */
export function Freshness({ polled, everyMs }: Seen) {
  const { answer, error } = polled;
  if (!answer) return <span class="fresh">{error ? "no data yet" : "loading…"}</span>;
  const age = now.value - answer.sentAt;
  const old = age > OLD_MS + everyMs;
  // Data of several cells has no single revision.
  const revision = answer.body.cursor === undefined ? answer.body.revision : undefined;
  return (
    <span class={`fresh ${old ? "bad" : ""}`} data-old={old}>
      {revision !== undefined && `revision ${revision} · `}
      {old ? `${duration(age)} old` : "live"}
    </span>
  );
}

interface CurlProps {
  path: string;
  more?: string;
  cell?: string | undefined;
}

/** The same question for a terminal. */
export function Curl({ path, more = "", cell }: CurlProps) {
  // curl hides this argument from the list of processes.
  const proof = who.value?.caller === undefined ? "" : '--oauth2-bearer "$KUNCI_ACCESS_TOKEN" ';
  const header = cell === undefined ? "" : `-H ${quoted(`Kunci-Cell: ${cell}`)} `;
  const command = `curl ${proof}${header}${more}${quoted(new URL(path, location.href.split("#")[0]).href)}`;
  const [copied, setCopied] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setCopied(false), 1_500);
    return () => clearTimeout(timer);
  }, [copied]);
  const copy = () => {
    // Only where the browser trusts the page: on other addresses the text can be marked by hand.
    navigator.clipboard?.writeText(command).then(
      () => setCopied(true),
      () => setCopied(false),
    );
  };
  return (
    <div class="curl">
      <code>{command}</code>
      <button type="button" class="quiet" onClick={copy} aria-label="Copy the command">
        {copied ? "copied" : "copy"}
      </button>
    </div>
  );
}

/** Why the last call failed, in the node's words. */
export function Failed({ error }: { error: Error | null }) {
  if (!error) return null;
  const code = error instanceof Refusal ? `${error.problem.code}: ` : "";
  return (
    <p class="note bad" role="status">
      {code}
      {error.message}
    </p>
  );
}

interface ViewProps {
  title: ComponentChildren;
  seen?: Seen;
  curl?: CurlProps[];
  /** Set for a view in which the user may choose a cell. */
  scope?: CellScope;
  tools?: ComponentChildren;
  children: ComponentChildren;
  /** The content fills the rest of the window and scrolls by itself. */
  fills?: boolean;
}

export function View({ title, seen, curl = [], scope, tools, children, fills = false }: ViewProps) {
  return (
    <main class={fills ? "view fills" : "view"} id="view" tabIndex={-1}>
      <div class="head">
        <h1>{title}</h1>
        {scope && <CellChoice scope={scope} />}
        {tools}
        <span class="gap" />
        {seen && <Freshness {...seen} />}
      </div>
      {seen && <Failed error={seen.polled.error} />}
      {scope === "all cells" && <ServingCells />}
      {children}
      <footer class="curls" aria-label="curl commands for this view">
        {curl.map((one) => (
          <Curl key={one.path} cell={scope && chosenCell} {...one} />
        ))}
      </footer>
    </main>
  );
}
