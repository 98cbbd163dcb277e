// Lays out the page: the top bar, the banners, and the view that the URL names.
import { useEffect, useLayoutEffect } from "preact/hooks";
import { Banner } from "./parts/banner";
import { TopBar } from "./parts/bar";
import { Closures } from "./parts/closures";
import { Contained } from "./parts/contained";
import { Help } from "./parts/keys";
import { ReadableNames } from "./parts/readable-names";
import { plain } from "./parts/words";
import { Empty, Foreign } from "./parts/text";
import { View } from "./parts/view";
import { silentMs, OLD_MS, outage } from "./state/cluster";
import { insteadOf, isAllowed } from "./state/rights";
import { go, route, type Route } from "./state/route";
import { needsLogin } from "./state/session";
import { CellsView } from "./views/cells";
import { ClusterView } from "./views/cluster";
import { EventsView } from "./views/events";
import { ExpiringView } from "./views/expiring";
import { HotView } from "./views/hot";
import { JobView } from "./views/job";
import { JobsView } from "./views/jobs";
import { LockView } from "./views/lock";
import { LocksView } from "./views/locks";
import { LoginView } from "./views/login";
import { RatesView } from "./views/rates";
import { SessionView } from "./views/session";
import { SessionsView } from "./views/sessions";

export function App() {
  const at = route.value;
  const silent = silentMs.value > OLD_MS;
  const isOut = outage.value !== null;
  const instead = insteadOf(at);
  useLayoutEffect(() => {
    // Somebody who empties the search field is about to type another prefix.
    if (instead !== null && !document.activeElement?.matches("[data-search]")) go(instead, true);
  }, [at, instead]);
  useEffect(() => {
    document.title = `${silent ? "✕ " : isOut ? "! " : ""}${title(at)} · kunci`;
  }, [at, silent, isOut]);
  return (
    <div class={silent ? "page old" : "page"}>
      <TopBar />
      <Contained>
        <Banner />
      </Contained>
      <Contained>{!needsLogin.value && <Closures />}</Contained>
      {!needsLogin.value && <ReadableNames />}
      <Contained>{needsLogin.value ? <LoginView /> : <Current at={at} />}</Contained>
      <Help />
    </div>
  );
}

function Current({ at }: { at: Route }) {
  if (!isAllowed(at)) {
    return (
      <View title={title(at)}>
        <Empty>
          Your roles don't allow this view. <code>kunci whoami</code> lists your rights, and the cluster's administrator can add to them.
        </Empty>
      </View>
    );
  }
  switch (at.view) {
    case "cluster":
      return <ClusterView />;
    case "cells":
      return <CellsView />;
    case "locks":
      return <LocksView prefix={at.prefix} />;
    case "lock":
      return <LockView key={at.resource} resource={at.resource} />;
    case "hot":
      return <HotView />;
    case "expiring":
      return <ExpiringView />;
    case "events":
      return <EventsView prefix={at.prefix} />;
    case "rates":
      return <RatesView />;
    case "sessions":
      return <SessionsView after={at.after} />;
    case "session":
      return <SessionView key={`${at.id} ${at.cell}`} id={at.id} after={at.after} cell={at.cell} />;
    case "jobs":
      return <JobsView filter={at.filter} after={at.after} />;
    case "job":
      return <JobView key={at.resource} resource={at.resource} />;
    case "login":
      return <LoginView />;
    case "nowhere":
      return (
        <View title="No such view">
          <Empty>
            There is no view at <Foreign text={at.path} />. <a href="#/cluster">Go to the first view</a>
          </Empty>
        </View>
      );
  }
}

function title(at: Route): string {
  if (at.view === "lock") return plain(at.resource);
  if (at.view === "job") return `Job ${plain(at.resource)}`;
  if (at.view === "session") return `Session ${at.id}`;
  return at.view[0]?.toUpperCase() + at.view.slice(1);
}
