/** A record's value for a key that comes from a user. `record[key]` would also find `constructor` and `toString`. */
export const lookUp = <T>(record: Readonly<Record<string, T>>, key: string): T | undefined =>
  Object.hasOwn(record, key) ? record[key] : undefined;
