/** Proxies between the members of a cluster, so that one can be cut off without root. Tests only. */
import { readFileSync, readdirSync, readlinkSync } from "node:fs";
import type { Socket } from "node:net";
import { dial, join, listen, type Listener } from "./proxy.js";

interface Link {
  /** The member that was called. */
  readonly to: string;
  readonly near: Socket;
  readonly far: Socket;
}

/** The connections that a process has open, as `own port>other port`: on loopback no address tells who has called. */
function connectionsOf(pid: number): Set<string> {
  const targetOf = (fd: string) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`);
    } catch {
      return ""; // closed since it was listed
    }
  };
  const open = new Set(readdirSync(`/proc/${pid}/fd`).map(targetOf));
  const portOf = (end = "") => parseInt(end.slice(-4), 16);
  const rows = readFileSync("/proc/net/tcp", "utf8").split("\n");
  const own = rows.map((row) => row.trim().split(/\s+/)).filter((fields) => open.has(`socket:[${fields[9] ?? ""}]`));
  return new Set(own.map(([, from, to]) => `${portOf(from)}>${portOf(to)}`));
}

export class Network {
  readonly #listeners: Listener[] = [];
  readonly #links = new Set<Link>();
  readonly #cuts = new Set<(link: Link) => void>();

  /** Gives the address that a member advertises for one on which it listens. */
  async front(member: string, address: string): Promise<string> {
    const listener = await listen((near) => {
      const link = { to: member, near, far: dial(address) };
      this.#links.add(link);
      near.once("close", () => this.#links.delete(link));
      join(near, link.far);
      for (const cut of this.#cuts) cut(link);
    });
    this.#listeners.push(listener);
    return listener.address;
  }

  /**
   * Holds back all bytes to and from a member, as a dead switch does: nobody is told, and they arrive when the function
   * returned is called.
   */
  cutOff(member: string, pid: number): () => void {
    const held: Link[] = [];
    const stop = this.#forEachLink(member, pid, (link) => {
      held.push(link);
      link.near.cork();
      link.far.cork();
    });
    return () => {
      stop();
      for (const { near, far } of held) for (const socket of [near, far]) socket.uncork();
    };
  }

  /** From now on, all bytes to and from a member take `ms` longer. */
  delay(member: string, pid: number, ms: number): void {
    const relay = (from: Socket, to: Socket) =>
      from
        .unpipe(to)
        .on("data", (chunk: Buffer) => setTimeout(() => to.write(chunk), ms))
        .on("end", () => setTimeout(() => to.end(), ms))
        .resume();
    this.#forEachLink(member, pid, ({ near, far }) => {
      relay(near, far);
      relay(far, near);
    });
  }

  /** Visits a member's links, and its new ones until the function returned is called. */
  #forEachLink(member: string, pid: number, visit: (link: Link) => void): () => void {
    const cut = (link: Link, known?: ReadonlySet<string>) => {
      const { remotePort = 0, localPort = 0 } = link.near;
      if (link.to === member || (known ?? connectionsOf(pid)).has(`${remotePort}>${localPort}`)) visit(link);
    };
    this.#cuts.add(cut);
    // Once for all: the kernel's table is slow to read, and no link carries anything meanwhile.
    const known = connectionsOf(pid);
    for (const link of this.#links) cut(link, known);
    return () => void this.#cuts.delete(cut);
  }

  close(): void {
    for (const listener of this.#listeners) listener.close();
  }
}
