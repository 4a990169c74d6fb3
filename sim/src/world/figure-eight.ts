/**
 * Plays figure 8 of the raft paper on one group: a leader is cut off before anybody has the entry that begins its term, the next one too,
 * then the first comes back, wins, spreads its old entry, and is cut off at the moment it applies that; then the second comes back.
 * One store is in exile at any time; whoever wins among the others goes next and frees it. The moments vary.
 */
import type { RangeMs, Stage } from "./stage.js";

/** What differs between the kinds of worlds. */
export interface Tempo {
  /** If nobody is elected or nothing old committed for so long, the scene is over. */
  readonly patienceMs: number;
  /** From the last election to the end of the scene. */
  readonly stayMs: RangeMs;
}

type SceneSetting = Stage & { readonly stores: () => readonly { readonly node: string }[] };

/** When the winner of each step goes: at once, or when it commits what an earlier term wrote. */
const PLOT = ["atOnce", "atOnce", "atOldCommit", "stays"] as const;

/** Plays scenes, one at a time. */
export class FigureEight {
  readonly #setting: SceneSetting;
  readonly #tempo: Tempo;
  #scene: { readonly groupId: number; step: number } | undefined;
  #free: (() => void) | undefined;
  /** The winner whose commit of an old entry is awaited. */
  #awaited: { readonly node: string; readonly term: number } | undefined;

  constructor(setting: SceneSetting, tempo: Tempo) {
    this.#setting = setting;
    this.#tempo = tempo;
  }

  get isRunning(): boolean {
    return this.#scene !== undefined;
  }

  /** Begins with the group's present leader in exile. */
  begin(groupId: number, leader: string): void {
    this.end();
    this.#scene = { groupId, step: 0 };
    this.#exile(leader);
    this.#unlessItMovesOn(this.#tempo.patienceMs, () => this.end());
  }

  onLeader(node: string, groupId: number, term: number): void {
    const scene = this.#scene;
    if (scene?.groupId !== groupId) return;
    const { random, count } = this.#setting;
    const { patienceMs, stayMs } = this.#tempo;
    const act = random.chance(0.1) ? random.pick(PLOT) : (PLOT[scene.step] ?? "stays");
    scene.step++;
    count(`figureEight${scene.step}`);
    const isDelayed = act === "atOnce" && !random.chance(0.85);
    const delayMs = isDelayed ? random.fraction() ** 2 * 30 : 0;
    if (act === "stays") this.#unlessItMovesOn(random.between(...stayMs), () => this.end());
    else if (act === "atOldCommit") this.#awaited = { node, term };
    else if (isDelayed) this.#unlessItMovesOn(delayMs, () => this.#exile(node));
    else this.#exile(node);
    this.#unlessItMovesOn(patienceMs, () => this.end());
  }

  /** Entries of `firstTerm` and later were committed there. */
  onCommitted(node: string, groupId: number, firstTerm: number): void {
    if (groupId !== this.#scene?.groupId || node !== this.#awaited?.node || firstTerm >= this.#awaited.term) return;
    this.#setting.count("cutAtOldCommit");
    this.#exile(node);
  }

  end(): void {
    this.#free?.();
    this.#free = undefined;
    this.#awaited = undefined;
    this.#scene = undefined;
  }

  #unlessItMovesOn(delayMs: number, act: () => void): void {
    const [scene, step] = [this.#scene, this.#scene?.step];
    this.#setting.queue.plan(delayMs, () => {
      if (this.#scene === scene && scene?.step === step) act();
    });
  }

  #exile(node: string): void {
    const freeFormer = this.#free;
    const nodes = this.#setting.stores().map((store) => store.node);
    this.#awaited = undefined;
    this.#free = this.#setting.walls.raiseAround(node, nodes);
    freeFormer?.();
  }
}
