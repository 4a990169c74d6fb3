/**
 * The formats of password hashes: bcrypt, as in etcd, and scrypt, for passwords that are too long for bcrypt or were
 * set by early releases.
 */
import { toLatin1, type Rng } from "@rhea/common";

/** Resolves to the hash in bcrypt's text format. `salt` is the start of such a text, up to the digest. */
export type Bcrypt = (password: string, salt: string) => Promise<string>;

/** `cost` is etcd's default. Each step doubles the time of a login, which is over a second at `maxCost`. */
export const BCRYPT = { cost: 10, minCost: 4, maxCost: 14, saltLength: 29, maxPasswordBytes: 72 } as const;
/** An scrypt hash is stored as the salt followed by the digest. */
export const SCRYPT = { saltBytes: 16, digestBytes: 32 } as const;

const BCRYPT_FORMAT = /^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/;

export const isScryptHash = (hash: Uint8Array): boolean => hash.length === SCRYPT.saltBytes + SCRYPT.digestBytes;

/** Whether bcrypt covers the whole password: it ignores all bytes after the 72nd. */
export const fitsBcrypt = (password: string): boolean => Buffer.byteLength(password) <= BCRYPT.maxPasswordBytes;

/**
 * Why a store does not accept this as a bcrypt hash, as the predicate of a sentence; undefined if it does. Apply calls
 * it too (state/manage-auth.ts), so accepting other formats or costs needs a feature level.
 */
export function bcryptHashProblem(hash: Uint8Array, maxCost: number = BCRYPT.maxCost): string | undefined {
  const cost = Number(BCRYPT_FORMAT.exec(toLatin1(hash))?.[1]);
  if (Number.isNaN(cost)) return "is not a bcrypt hash";
  if (cost >= BCRYPT.minCost && cost <= maxCost) return undefined;
  return `has bcrypt cost ${cost} (allowed: ${BCRYPT.minCost} to ${maxCost})`;
}

/**
 * Blocks the calling thread, so it is for command-line tools and simulations. The import is dynamic because a store
 * hashes in bin/bcrypt-worker.ts, and its main thread need not load the library.
 */
export const blockingBcrypt: Bcrypt = async (password, salt) => (await import("bcryptjs")).hashSync(password, salt);

/** Hashes a password that {@link fitsBcrypt} with a new salt. */
export function newBcryptHash(password: string, rng: Rng, bcrypt = blockingBcrypt): Promise<string> {
  const salt = Buffer.from(rng.bytes(18)).toString("base64").replaceAll("+", ".");
  return bcrypt(password, `$2a$${BCRYPT.cost}$${salt}`.slice(0, BCRYPT.saltLength));
}

/** Checks a password against a stored hash, with {@link blockingBcrypt}. */
export async function matchesBcrypt(password: string, hash: Uint8Array): Promise<boolean> {
  const text = toLatin1(hash);
  return BCRYPT_FORMAT.test(text) && (await blockingBcrypt(password, text.slice(0, BCRYPT.saltLength))) === text;
}
