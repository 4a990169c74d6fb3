/** The frame around every view: navigation, health, and the warning that data is stale. */
import { useEffect } from "preact/hooks";
import type { Health, Status } from "../api.js";
import { Badge, Empty, Notice } from "./components/display.js";
import { Icon } from "./components/icon.js";
import { ThemeToggle } from "./components/theme-toggle.js";
import { duration } from "./format.js";
import { linkTo, useRoute } from "./route.js";
import { useApi, useNow } from "./use-api.js";
import { ActivityView } from "./views/activity.js";
import { HeatView } from "./views/heat.js";
import { KeysView } from "./views/keys.js";
import { KeyspacesView } from "./views/keyspaces.js";
import { OverviewView } from "./views/overview.js";
import { PlacementView } from "./views/placement.js";

const VIEWS = [
  { id: "overview", title: "Overview", View: OverviewView },
  { id: "stores", title: "Stores and regions", View: PlacementView },
  { id: "heat", title: "Heat map", View: HeatView },
  { id: "activity", title: "Activity", View: ActivityView },
  { id: "keyspaces", title: "Keyspaces", View: KeyspacesView },
  { id: "keys", title: "Keys", View: KeysView },
] as const;

/** The server responds within about a second, even without PD. An older status is not trusted. */
const STATUS_TTL_MS = 5_000;
const UNKNOWN: Health = { level: "Unknown", problems: [] };

function PdOutage({ code, message, ageMs }: NonNullable<Status["outage"]>) {
  return (
    <Notice title={code === "PD_RECORDS_LOST" ? "PD has lost its records." : "PD is unreachable."}>
      {ageMs === undefined ? "There is no data yet." : `Cluster data is ${duration(ageMs)} old.`} The stores can keep
      serving without PD.
      <small>{message}</small>
    </Notice>
  );
}

export function App() {
  const route = useRoute();
  const now = useNow();
  const { data: status, atMs = now, error } = useApi("status");
  const isUser = status?.role === "user";
  const views = VIEWS.filter(({ id }) => !isUser || id === "keys");
  const current = route.view === "" ? views[0] : views.find(({ id }) => id === route.view);
  const health = status && !error && now - atMs < STATUS_TTL_MS ? status.health : UNKNOWN;
  const title = current?.title ?? "Not available";
  const name = status?.name ?? "Connecting…";
  useEffect(() => {
    document.title = `${title} · ${name} · Rhea`;
  }, [title, name]);
  return (
    <>
      <aside>
        <div class="brand">
          <img src="icon.svg" alt="" /> Rhea
        </div>
        <nav aria-label="Views">
          {views.map((view) => (
            <a key={view.id} href={linkTo(view.id)} aria-current={view === current && "page"}>
              <Icon name={view.id} /> {view.title}
            </a>
          ))}
        </nav>
        <small>Read-only{status?.version && ` · v${status.version}`}</small>
      </aside>
      <main class={!isUser && health.level === "Unknown" ? "stale" : undefined}>
        <header>
          <div>
            <small>{name}</small>
            <h1>{title}</h1>
          </div>
          <span role="status" aria-label="Cluster health">
            <Badge state={isUser ? "Limited access" : health.level} />
          </span>
          <ThemeToggle />
        </header>
        {error ? (
          <Notice title="The dashboard's server is unreachable.">
            This page is {duration(now - atMs)} old. {error.message}
          </Notice>
        ) : (
          status?.outage && <PdOutage {...status.outage} />
        )}
        {current ? (
          <current.View params={route.params} health={health} />
        ) : (
          <Empty title={isUser ? "This view needs an administrator's certificate" : "There is no such view"} />
        )}
      </main>
    </>
  );
}
