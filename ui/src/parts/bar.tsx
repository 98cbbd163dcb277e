// The top bar: the menu, the state of this node, and the logged-in user.
import { ownCell } from "../state/cells";
import { cluster, denied, OLD_MS, outage, silentMs } from "../state/cluster";
import { route } from "../state/route";
import { awaitsSession, hasLoggedIn, logOut, needsLogin, who } from "../state/session";
import { choose, theme, type Theme } from "../state/theme";
import { helpIsOpen, views } from "./keys";
import { Foreign } from "./text";
import { cellLabel, duration } from "./words";

const THEMES: Theme[] = ["system", "light", "dark"];

export function TopBar() {
  const at = route.value.view;
  const view = at === "lock" ? "locks" : at === "session" ? "sessions" : at === "job" ? "jobs" : at;
  const next = THEMES[(THEMES.indexOf(theme.value) + 1) % THEMES.length] ?? "system";
  return (
    <header class="top">
      <a class="name" href="#/cluster">
        kunci
      </a>
      {!needsLogin.value && (
        <nav aria-label="Views">
          {views.value.map(({ key, view: own, to, name }) => (
            <a key={key} href={to} title={`key ${key}`} {...(own === view ? { "aria-current": "page" as const } : {})}>
              {name}
            </a>
          ))}
        </nav>
      )}
      <span class="gap" />
      <Here />
      <Who />
      <button type="button" class="quiet" aria-label={`Theme: ${theme.value}`} onClick={() => choose(next)} title={`colours: ${theme.value}; click for ${next}`}>
        ◐<span class="wide"> Theme: {theme.value}</span>
      </button>
      <button type="button" class="quiet" onClick={() => (helpIsOpen.value = true)} aria-label="Keyboard shortcuts">
        ?
      </button>
    </header>
  );
}

/** This node, its cluster, and the pulse of both. */
function Here() {
  const { answer } = cluster.value;
  const body = answer?.body;
  const silent = silentMs.value > OLD_MS;
  const unknown = denied.value ? "state unknown" : "connecting…";
  const state = silent ? "no answer" : (outage.value ?? (body ? "live" : unknown));
  return (
    <span class="here">
      {body?.clusterId && (
        <span class="dim wide" title={body.clusterId}>
          {ownCell.value === undefined ? `cluster ${body.clusterId.slice(0, 8)}` : cellLabel(ownCell.value)}
        </span>
      )}
      {body && <span>{body.nodeId === null ? "no cluster" : `node ${body.nodeId} of ${body.nodes.length}`}</span>}
      <span class={`state ${silent || outage.value ? "bad" : state === "live" ? "good" : ""}`} data-state={state}>
        {state}
        {silent && body && ` for ${duration(silentMs.value)}`}
      </span>
    </span>
  );
}

/** Who looks at the page, and the way out. Who has proven nothing may log in where that will be needed. */
function Who() {
  const me = who.value;
  if (needsLogin.value) return null;
  if (me && me.caller === undefined) return me.mode === "trial" ? <a href="#/login">Log in</a> : null;
  return (
    <>
      {me && (
        <span class="who wide" title="The name that this cluster knows you by">
          <Foreign text={me.caller ?? ""} />
        </span>
      )}
      {/* Without a leader, no node says who the user is. */}
      {(me?.by === "session" || (!me && hasLoggedIn()) || awaitsSession.value) && (
        <button type="button" class="quiet" onClick={() => void logOut()}>
          Log out
        </button>
      )}
    </>
  );
}
