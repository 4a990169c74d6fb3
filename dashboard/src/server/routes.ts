import type { Admin, RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { Responses, Status } from "../api.js";
import type { Rates } from "../cluster/rates.js";
import { commandBuilder } from "./commands.js";
import { Monitor } from "./monitor.js";
import type { DashboardOptions } from "./options.js";
import { choiceParam } from "./query.js";
import { activityView } from "./views/activity.js";
import { historyView } from "./views/history.js";
import { keysView, valueView } from "./views/keys.js";
import { KeyspacesView } from "./views/keyspaces.js";
import { overviewView } from "./views/overview.js";
import { placementView } from "./views/placement.js";
import { statusView } from "./views/status.js";
import { usersView } from "./views/users.js";

type Routes = {
  readonly [Name in keyof Responses]: (query: URLSearchParams, signal: AbortSignal) => Promise<Responses[Name]>;
};

/** The first is the default. The tabs in web/views/heat.tsx must have the same names, and the same one first. */
const HEAT_METRICS: Record<string, (rates: Rates) => number> = {
  all: ({ keysRead, keysWritten }) => keysRead + keysWritten,
  reads: ({ keysRead }) => keysRead,
  writes: ({ keysWritten }) => keysWritten,
  bytes: ({ bytesRead, bytesWritten }) => bytesRead + bytesWritten,
};

const waitingForPd = () => new RheaError("UNAVAILABLE", "Waiting for PD's first response.");

/**
 * The JSON routes under `api/`. Region boundaries are keys, so everything except status, users and the key browser
 * needs an administrator.
 */
export function createRoutes(
  admin: () => Promise<Admin>,
  client: () => Promise<RheaClient>,
  options: DashboardOptions,
): { readonly routes: Routes; readonly status: () => Status } {
  const monitor = new Monitor(admin, options);
  const command = commandBuilder(options.commandLine);
  const keyspaces = new KeyspacesView(admin, command);
  const refreshAsAdmin = async () => {
    await monitor.refresh();
    if (monitor.role === "user")
      throw new RheaError("PERMISSION_DENIED", "This view needs an administrator's certificate.");
  };
  const snapshot = async () => {
    await refreshAsAdmin();
    const current = monitor.snapshot();
    if (current === undefined) throw waitingForPd();
    return current;
  };
  const routes: Routes = {
    status: () => monitor.refresh().then(() => ({})),
    overview: async () => overviewView(await snapshot(), monitor),
    placement: async (query) => placementView(await snapshot(), query, command),
    heat: async (query) => monitor.heat.render((await snapshot()).regions, choiceParam(query, "metric", HEAT_METRICS)),
    async activity() {
      await refreshAsAdmin();
      return activityView(monitor, command);
    },
    keyspaces: async (query) => keyspaces.render(await snapshot(), monitor, query),
    async users(query) {
      await monitor.refresh();
      const { info, usage, users } = monitor;
      const { hasTls } = options;
      if (info.value !== undefined && users.length === 0)
        return { ...usersView([], [], query), ageMs: info.ageMs, hasTls };
      if (usage.value === undefined) throw usage.error ?? waitingForPd();
      const page = usersView(usage.value, users, query);
      const rows = usage.isFresh ? page.rows : page.rows.map((row) => ({ ...row, state: "unknown" as const }));
      return { ...page, rows, ageMs: usage.ageMs, hasTls };
    },
    async keys(query, signal) {
      await monitor.refresh();
      return keysView(
        { client: await client(), query, signal, command },
        monitor.role === "admin" ? monitor.users : [],
        options.dataOwners,
      );
    },
    value: async (query, signal) => valueView({ client: await client(), query, signal, command }),
    history: async (query, signal) => historyView({ client: await client(), query, signal, command }),
  };
  return { routes, status: () => statusView(monitor, options.name, command) };
}
