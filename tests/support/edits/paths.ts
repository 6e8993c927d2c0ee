export type Mapping = Record<string, unknown>;

/** One place for a value in a stack file. */
export interface Place {
  get(): unknown;
  /** Undefined removes the key. */
  set(value: unknown): void;
}

export const listOf = (file: Mapping, key: string): Mapping[] => (file[key] ?? []) as Mapping[];

/** The places of a key such as `pooling.port`. One such as `nodes[].port` has a place in each entry of its list. */
export function placesOf(file: Mapping, key: string): Place[] {
  const [list, inEntry] = key.split("[].");
  if (inEntry) return listOf(file, list!).flatMap((entry) => placesOf(entry, inEntry));
  const names = key.split(".");
  return [
    {
      get: () => names.reduce<unknown>((value, name) => (value as Mapping | undefined)?.[name], file),
      set: (value) => setAt(file, names, structuredClone(value)),
    },
  ];
}

function setAt(mapping: Mapping, [name = "", ...rest]: readonly string[], value: unknown): void {
  if (rest.length > 0) {
    const nested = (mapping[name] ?? {}) as Mapping;
    setAt(nested, rest, value);
    setAt(mapping, [name], Object.keys(nested).length > 0 ? nested : undefined);
  } else if (value === undefined) delete mapping[name];
  else mapping[name] = value;
}

export function swap(first: Place, second: Place): void {
  const value = first.get();
  first.set(second.get());
  second.set(value);
}
