/** The environment variables by which a command instructs the Pulumi program and its hooks, which are other processes. */

/** Continue although data is lost. Set by `--allow-data-loss`, or by the user of plain Pulumi. */
export const allowDataLoss = "POSTGRES_CLUSTER_ALLOW_DATA_LOSS";

/** Whether the user, or the command that started this process, has set that variable. `0`, `false` and `no` do not allow anything. */
export const isDataLossAllowed = (): boolean => !/^(|0|false|no|off)$/i.test(process.env[allowDataLoss] ?? "");

/** The command has run the preflight checks, so the program skips them. The value is the drift that they found. */
export const preflightDrift = "POSTGRES_CLUSTER_FOUND";

/** The value of `preflightDrift` when Pulumi only builds the image: the cluster may be absent, or beyond repair. */
export const imageBuildOnly = "only the image is made";

/** The value of `preflightDrift` when Pulumi only computes the outputs. The program then leaves Docker as it is. */
export const outputsOnly = "only the outputs are computed";

/** Replace the pooler's container too, although that disconnects its clients. Set by `update --pool`. */
export const renewPool = "POSTGRES_CLUSTER_RENEW_POOL";

export type ProgramVariables = Partial<Record<typeof allowDataLoss | typeof preflightDrift | typeof renewPool, string>>;
