/** Limits each store's memory and disk reads, as in a pod with a cloud volume. Needs root and cgroup v1. */
import { mkdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LocalStatus } from "@rhea/operator/env-node";
import { say } from "../report.js";
import { sum } from "./monitor.js";
import { MIB } from "./rows.js";

/** One cgroup with the same settings for each store process. They are removed when this process exits. */
class StoreCgroups {
  readonly #controller: string;
  readonly #settings: Readonly<Record<string, string>>;
  readonly #byPid = new Map<number, string>();

  /** Exits if this machine does not accept the settings. */
  constructor(controller: string, settings: Readonly<Record<string, string>>) {
    this.#controller = controller;
    this.#settings = settings;
    process.once("exit", () => this.#removeAll());
    try {
      this.#create(process.pid);
      this.#removeAll();
    } catch (error) {
      const disk = controller === "blkio" ? ", and TMPDIR on an unpartitioned block device" : "";
      process.stderr.write(`this needs root and cgroup v1's ${controller} controller${disk}: ${String(error)}\n`);
      process.exit(2);
    }
  }

  /** The number of processes that have been limited. */
  get size(): number {
    return this.#byPid.size;
  }

  /** Limits the stores that have started since the last call. */
  readonly apply = ({ processes }: LocalStatus): void => {
    for (const { role, pid } of processes) {
      if (role === "store" && pid !== undefined && !this.#byPid.has(pid))
        writeFileSync(join(this.#create(pid), "cgroup.procs"), String(pid));
    }
  };

  /** Sums a counter over all cgroups, including those of stores that have ended. */
  total(file: string, counter: string): number {
    const text = [...this.#byPid.values()].map((group) => readFileSync(join(group, file), "utf8")).join("");
    return sum([...text.matchAll(new RegExp(`\\b${counter} (\\d+)`, "g"))].map(([, value]) => Number(value)));
  }

  #create(pid: number): string {
    const own = new RegExp(`:${this.#controller}:(.*)`).exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
    if (own === undefined) throw new Error("it is not in /proc/self/cgroup");
    const group = join("/sys/fs/cgroup", this.#controller, own, `rhea-bench-${pid}`);
    mkdirSync(group);
    this.#byPid.set(pid, group);
    for (const [file, value] of Object.entries(this.#settings)) writeFileSync(join(group, file), value);
    return group;
  }

  #removeAll(): void {
    for (const group of this.#byPid.values()) {
      try {
        rmdirSync(group);
      } catch (error) {
        say(`a cgroup is left: ${String(error)}`);
      }
    }
    this.#byPid.clear();
  }
}

/** The limit includes the page cache. New processes inherit the heap limit of operator/src/specs/heap.ts. */
export function limitMemory(mib: number): StoreCgroups {
  const heapMiB = Math.floor(Math.max(64, Math.min(mib / 2, mib - 160)));
  process.env["NODE_OPTIONS"] = `${process.env["NODE_OPTIONS"] ?? ""} --max-old-space-size=${heapMiB}`;
  return new StoreCgroups("memory", { "memory.limit_in_bytes": String(mib * MIB), "memory.swappiness": "0" });
}

export const oomKills = (memory: StoreCgroups): number => memory.total("memory.oom_control", "oom_kill");

/** Writes stay unlimited, because cgroup v1 does not attribute writeback to a process. */
export function limitReads(iops: number, mbPerSecond: number): StoreCgroups {
  const { dev } = statSync(tmpdir());
  const device = `${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}`;
  return new StoreCgroups("blkio", {
    "blkio.throttle.read_iops_device": `${device} ${iops}`,
    "blkio.throttle.read_bps_device": `${device} ${mbPerSecond * 1e6}`,
  });
}
