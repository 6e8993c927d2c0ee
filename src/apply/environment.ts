/** Hooks get all their input from the environment: a command line would be visible to every user of the machine. */
export function required(name: string): string {
  const value = process.env[name];
  if (value === undefined)
    throw new Error(`the environment variable ${name} is not set; this program is run by Pulumi`);
  return value;
}

/** What a hook prints for a host that has not got its files, because it is away. */
export const owed = "owed";

/** Progress, which `pulumi up` shows live. Never anything secret. */
export function say(line: string): void {
  process.stderr.write(`${line}\n`);
}

/** The variable by which a user, or `up --allow-data-loss`, tells Pulumi's program and hooks to go on although data is lost. */
export const allowDataLoss = "POSTGRES_CLUSTER_ALLOW_DATA_LOSS";
