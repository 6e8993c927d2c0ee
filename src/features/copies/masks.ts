import type { Column, Table } from "./catalog.ts";

/** The role that evaluates the rules on the restored server, and the schema of `keyed_hash`. */
export const maskingRole = "postgres_cluster_masking";

/** Equal text gives equal digits. `key` is hexadecimal, new for each base, and stored nowhere but on the restored server. */
export const maskFunctionsSql = (key: string): string => `create schema ${maskingRole};
  grant usage on schema ${maskingRole} to ${maskingRole};
  create function ${maskingRole}.keyed_hash(text) returns text stable parallel safe
    return encode(sha256('\\x${key}'::bytea || convert_to($1, 'UTF8')), 'hex');
  ${scrambleSql};
  grant execute on all functions in schema ${maskingRole} to ${maskingRole}`;

/**
 * Shifts each digit and letter by a hash of the characters before it, and reverses the text, twice. That is a permutation, so different
 * values stay different however short they are. Only characters outside ASCII, which become letters, can collide.
 */
const scrambleSql = `create function ${maskingRole}.scramble(value text) returns text language plpgsql stable strict parallel safe as $$
  declare source text; code int; first int; shift int;
  begin
    for pass in 1..2 loop
      source = value;
      value = '';
      for place in 1..length(source) loop
        code = ascii(substr(source, place, 1));
        first = case when code between 48 and 57 then 48 when code between 65 and 90 then 65 when code between 97 and 122 or code > 127 then 97 end;
        shift = ('0x' || left(${maskingRole}.keyed_hash(concat('scramble', pass, lower(left(source, place - 1)))), 7))::int;
        value = chr(coalesce(first + (code - first + shift) % case first when 48 then 10 else 26 end, code)) || value;
      end loop;
    end loop;
    return value;
  end $$`;

interface Mask {
  /** The SQL of the masked text, from that of 64 hexadecimal digits and that of the original text. */
  render(digits: string, original: string): string;
  /** The length of every result, or 0 for that of the original. A mask is never shortened to fit, because equal values must stay equal across columns. */
  readonly length: number;
  /** Set if different values stay different. */
  readonly isDistinct?: true;
}

/** Only consonants, so that a mask never spells a word that the leak search would find. */
const words = (digits: string) =>
  `overlay(translate(left(${digits}, 16), '0123456789abcdef', 'bcdfghjklmnpqrst') placing ' ' from 9 for 0)`;

export type MaskName = "hash" | "email" | "name" | "phone" | "text" | "scramble";

export const masks: Readonly<Record<MaskName, Mask>> = {
  hash: { render: (digits) => `left(${digits}, 16)`, length: 16, isDistinct: true },
  email: { render: (digits) => `left(${digits}, 16) || '@example.com'`, length: 28, isDistinct: true },
  name: { render: (digits) => `initcap(${words(digits)})`, length: 17, isDistinct: true },
  // No country has the code 999.
  phone: { render: (digits) => `'+999' || right('0000' || ('0x' || left(${digits}, 15))::int8, 11)`, length: 15 },
  text: { render: (digits, original) => `rpad('', length(${original}), ${words(digits)} || ' ')`, length: 0 },
  scramble: { render: (_, original) => `${maskingRole}.scramble(${original})`, length: 0, isDistinct: true },
};

export const isMask = (rule: unknown): rule is MaskName => typeof rule === "string" && Object.hasOwn(masks, rule);

/** Why a mask cannot be used for a column; undefined if it can. */
export function describeMisfit(name: MaskName, column: Column, { uniqueColumns }: Table): string | undefined {
  const { baseType, typeName, category, maxLength } = column;
  const { length, isDistinct } = masks[name];
  if (name === "hash" && ["uuid", "bytea"].includes(baseType)) return undefined;
  if (name === "scramble" && /^(int[248]|numeric)$/.test(baseType)) return undefined;
  if (category !== "S")
    return `the mask ${name} is for text, but the column has the type ${typeName}. Use null, or { sql: "…" }`;
  if (length > (maxLength ?? length))
    return `the mask ${name} has ${length} characters, but the column takes ${maxLength}. Use scramble, which keeps the length`;
  if (isDistinct || !uniqueColumns.includes(column.name)) return undefined;
  return `values of the mask ${name} may collide in a unique index. Use hash, email, name or scramble`;
}

/** The SQL that masks a column. Null and empty text stay as they are. */
export function renderMask(name: MaskName, { sql, baseType, category }: Column): string {
  const original = baseType === "citext" ? `lower(${sql}::text)` : `${sql}::text`;
  const digits = `${maskingRole}.keyed_hash(${original})`;
  if (baseType === "uuid") return `overlay(overlay(left(${digits}, 32) placing '4' from 13) placing '8' from 17)`; // of version 4
  if (baseType === "bytea") return `decode(${digits}, 'hex')`;
  // With its first digit, a number keeps its length.
  if (category === "N") return `left(${original}, 1) || ${maskingRole}.scramble(substr(${original}, 2))`;
  return `case when ${original} <> '' then ${masks[name].render(digits, original)} else ${original} end`;
}
