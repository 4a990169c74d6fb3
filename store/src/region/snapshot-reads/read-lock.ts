/**
 * A shared lock in a leader's memory, which makes new writes to some keys wait during a read of several regions.
 *
 * It is not replicated, so it cannot stop another leader's writes. `revision` therefore follows the region's only while
 * each revision is seen to leave the keys unchanged. The holder must check that the two are equal before it trusts its
 * read.
 */
import { touchesAny, type Access } from "../transactions/conflicts.js";

export class ReadLock {
  readonly access: Access;
  /** Resolves to true once earlier writes and transactions are done, or to false if the lock is released before. */
  readonly granted: Promise<boolean>;
  /** Whether it gives up rather than wait for an intent or a queued write. */
  readonly isTry: boolean;
  /** Set at the grant. Invariant: the keys have not changed from the grant up to this revision. */
  revision: number | undefined;
  settle: (isGranted: boolean) => void = () => undefined;

  constructor(access: Access, isTry: boolean) {
    this.access = access;
    this.isTry = isTry;
    this.granted = new Promise((resolve) => (this.settle = resolve));
  }

  onWrite(revision: number, keys: readonly string[]): void {
    if (this.revision === revision - 1 && !touchesAny(this.access, keys)) this.revision = revision;
  }
}
