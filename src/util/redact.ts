/** An environment variable with a JSON list of a program's secret inputs. Pulumi itself redacts only the secrets of the stack's config. */
export const secretValues = "POSTGRES_CLUSTER_SECRET_VALUES";

const readValues = (): string[] => JSON.parse(process.env[secretValues] || "[]");

export function addSecretValues(values: readonly string[]): void {
  if (values.length > 0) process.env[secretValues] = JSON.stringify([...new Set([...readValues(), ...values])]);
}

/** The longest value first, because one may contain another. */
export const redact = (text: string, values: readonly string[] = readValues(), mask = "[secret]"): string =>
  values.toSorted((a, b) => b.length - a.length).reduce((rest, value) => rest.replaceAll(value, mask), text);
