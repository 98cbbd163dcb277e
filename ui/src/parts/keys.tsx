// Keyboard shortcuts and their help dialog.
import { useLayoutEffect, useRef } from "preact/hooks";
import { computed, signal } from "@preact/signals";
import { ownCell } from "../state/cells";
import { cluster } from "../state/cluster";
import { allowedUrl } from "../state/rights";
import { go } from "../state/route";
import { who } from "../state/session";
import { Foreign } from "./text";

const VIEWS = [
  { view: "cluster", name: "Cluster" },
  { view: "locks", name: "Locks" },
  { view: "hot", name: "Hot" },
  { view: "expiring", name: "Expiring" },
  { view: "events", name: "Events" },
  { view: "rates", name: "Rates" },
  { view: "sessions", name: "Sessions" },
  { view: "jobs", name: "Jobs" },
  { view: "cells", name: "Cells" },
] as const;

/** The menu: the views that the user's rights allow. A view has the same key for everybody. */
export const views = computed(() =>
  VIEWS.flatMap(({ view, name }, index) => {
    const to = view === "cells" && ownCell.value === undefined ? null : allowedUrl(view);
    return to === null ? [] : [{ key: String(index + 1), view, to, name }];
  }),
);

export const helpIsOpen = signal(false);

export function listen(): void {
  addEventListener("keydown", (event) => {
    const target = event.target;
    const typing = target instanceof HTMLInputElement || (target instanceof HTMLElement && target.closest("dialog, select"));
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (typing) {
      // Out of the field and into what was found.
      if (event.key === "Escape" && target instanceof HTMLInputElement && target.matches("[data-search]")) {
        target.blur();
        firstRow();
      }
      return;
    }
    const view = views.value.find((one) => one.key === event.key);
    if (view) go(view.to);
    else if (event.key === "/") search();
    else if (event.key === "?") helpIsOpen.value = true;
    else if ((event.key === "j" || event.key === "ArrowDown") && !isInRows(target)) firstRow();
    else return;
    event.preventDefault();
  });
}

function isInRows(target: EventTarget | null): boolean {
  return target instanceof HTMLElement && target.closest(".rows") !== null;
}

function firstRow(): void {
  document.querySelector<HTMLElement>(".rows .body .row[tabindex='0']")?.focus();
}

/** To the field of this view, or of the locks. */
function search(): void {
  const field = () => document.querySelector<HTMLInputElement>("[data-search]");
  if (!field()) go(allowedUrl("locks") ?? "#/locks");
  // After the view is rendered, and before the next key.
  queueMicrotask(() => {
    field()?.focus();
    field()?.select();
  });
}

const KEYS = [
  ["/", "search locks or jobs, or filter events"],
  ["Esc", "leave the search field for the first row"],
  ["↓ ↑ or j k", "move between rows; Page Down, Page Up, Home and End too"],
  ["Enter", "open the lock, the session or the job of a row"],
  ["Alt ←", "go back to the previous view"],
  ["?", "this help"],
];

export function Help() {
  const dialog = useRef<HTMLDialogElement>(null);
  const open = helpIsOpen.value;
  useLayoutEffect(() => {
    if (open) dialog.current?.showModal();
  }, [open]);
  if (!open) return null;
  const digits = ["digits", views.value.map(({ key, name }) => `${key}\u00a0${name}`).join(", ")];
  const [caller, clusterId] = [who.value?.caller, cluster.value.answer?.body.clusterId];
  return (
    <dialog ref={dialog} onClose={() => (helpIsOpen.value = false)} aria-labelledby="help-title">
      <form method="dialog">
        <h2 id="help-title">Keyboard shortcuts</h2>
        <dl class="keys">
          {[digits, ...KEYS].map(([keys, what]) => (
            <div key={keys}>
              <dt>{keys}</dt>
              <dd>{what}</dd>
            </div>
          ))}
        </dl>
        <p class="dim">
          {clusterId && `This is cluster ${clusterId}. `}
          {caller !== undefined && (
            <>
              It knows you as <Foreign text={caller} />.
            </>
          )}
        </p>
        <div class="buttons">
          <button type="submit">Close</button>
        </div>
      </form>
    </dialog>
  );
}
