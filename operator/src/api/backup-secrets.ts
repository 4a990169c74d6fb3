import type { BackupLocation } from "@rhea/resources";

/** Decoded entries by the name of their Secret. */
export type SecretTexts = ReadonlyMap<string, Readonly<Record<string, string>>>;

/**
 * The Secrets that a location names, each with the entries that it must have. A Secret that is missing here is not read
 * from a local cluster file, and not checked before a job starts.
 */
export function secretsOf({ s3, encryptionKeySecret }: BackupLocation = {}): readonly {
  name: string;
  keys: readonly string[];
}[] {
  const named = (name: string | undefined, ...keys: string[]) => (name === undefined ? [] : [{ name, keys }]);
  return [
    ...named(s3?.credentialsSecret, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
    ...named(s3?.caSecret, "ca.crt"),
    ...named(encryptionKeySecret, "key"),
  ];
}
