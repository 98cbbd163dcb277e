// Keyboard shortcuts and their help dialog.
import { useLayoutEffect, useRef } from "preact/hooks";
import { computed, signal } from "@preact/signals";
import { ownCell } from "../state/cells";
import { go } from "../state/route";

const VIEWS = [
  { key: "1", to: "#/cluster", name: "Cluster" },
  { key: "2", to: "#/locks", name: "Locks" },
  { key: "3", to: "#/hot", name: "Hot" },
  { key: "4", to: "#/expiring", name: "Expiring" },
  { key: "5", to: "#/events", name: "Events" },
  { key: "6", to: "#/rates", name: "Rates" },
  { key: "7", to: "#/sessions", name: "Sessions" },
  { key: "8", to: "#/jobs", name: "Jobs" },
];

export const views = computed(() => (ownCell.value === undefined ? VIEWS : [...VIEWS, { key: "9", to: "#/cells", name: "Cells" }]));

export const helpIsOpen = signal(false);

export function listen(): void {
  addEventListener("keydown", (event) => {
    const target = event.target;
    const typing = target instanceof HTMLInputElement || (target instanceof HTMLElement && target.closest("dialog, select"));
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (typing) {
      // Out of the field and into what was found.
      if (event.key === "Escape" && target instanceof HTMLInputElement && target.matches("[data-search]")) firstRow();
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
  if (!field()) go("#/locks");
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
  const digits = [`1 … ${views.value.length}`, "switch to a view, in the order of the menu"];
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
        <div class="buttons">
          <button type="submit">Close</button>
        </div>
      </form>
    </dialog>
  );
}
