/**
 * Bounds what a split copies of a session table. A session does not know its commands' keys, so every child needs it.
 * The children's tables are replicated state, so changing anything here needs a new feature level.
 */
import { fromLatin1 } from "@rhea/common";
import { weightOf, type SessionTable } from "./session-table.js";

/** What all children together get of large results, and again of idle sessions. */
const COPIED_BYTES = 4 << 20;
/** A result up to this length stays with its session. */
const SMALL_RESULT_BYTES = 128;
/** A session that was used within this time may have a retry on its way. Twice the default timeout of a call. */
const ACTIVE_MS = 20_000;

export type OnDropped = (
  command: { readonly clientId: Uint8Array; readonly seq: number },
  user: number,
  result: Uint8Array,
) => void;

/**
 * Drops large results and idle sessions from a table of which there will be `copies`, the least recently used first.
 * Their retries get SESSION_EXPIRED, and are not applied again. `timestamp`: region time.
 */
export function trimForChildren(table: SessionTable, copies: number, timestamp: number, onDropped: OnDropped): void {
  const left = { results: COPIED_BYTES / copies, sessions: COPIED_BYTES / copies };
  for (const [id, session] of table.byUse().reverse()) {
    const isActive = session.usedAt > timestamp - ACTIVE_MS;
    let largeBytes = 0;
    for (const [seq, result = ""] of session.results) {
      if (result.length <= SMALL_RESULT_BYTES) continue;
      if (result.length <= left.results) {
        left.results -= result.length;
        largeBytes += result.length;
        continue;
      }
      if (isActive) onDropped({ clientId: fromLatin1(id), seq }, session.user, fromLatin1(result));
      table.dropResult(id, seq);
    }
    if (!isActive && (left.sessions -= weightOf(session) - largeBytes) < 0) table.dropSession(id, timestamp);
  }
}
