// The entry point: starts the background polling and renders the page.
import { render } from "preact";
import { App } from "./app";
import { listen } from "./parts/keys";
import { chosenCell } from "./state/cells";
import { start as startCluster } from "./state/cluster";
import { start as startMetrics } from "./metrics/history";
import { start as startSession } from "./state/session";
import "./style/colours.css";
import "./style/page.css";
import "./style/rows.css";
import "./style/parts.css";
import "./style/cards.css";

startCluster();
startMetrics(chosenCell);
startSession();
listen();
const root = document.getElementById("app");
if (root) render(<App />, root);
