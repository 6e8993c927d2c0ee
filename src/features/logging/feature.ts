import * as v from "valibot";
import { change, difference } from "../../model/change.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { text } from "../../model/keys/schemas.ts";
import type { Section } from "../../model/keys/section.ts";

const keys = {
  logging: {
    text: "Where Docker sends the logs of all containers. See [Ship the logs](../how-to/monitoring.md#ship-the-logs).",
    keys: {
      driver: {
        text: "Docker's logging driver.",
        schema: v.pipe(
          text("a logging driver of Docker: journald, syslog, fluentd, gelf"),
          v.notValue("none", "would leave `status` and `logs` without the logs"),
        ),
        default: "json-file",
      },
      options: {
        text: "The driver's options, as for `docker run --log-opt`.",
        schema: v.pipe(
          v.record(
            v.string(),
            v.pipe(v.union([v.string(), v.number(), v.boolean()], "has a nested value"), v.transform(String)),
            "is not a mapping",
          ),
          v.description("a mapping: { syslog-address: udp://10.0.0.5:514 }"),
        ),
        type: "Readonly<Record<string, string>>",
        otherwise: "five files of 20 MB for `json-file`; `mode: non-blocking` for other drivers",
      },
    },
  },
} satisfies Keys;

interface LoggingSpec {
  readonly driver: string;
  readonly options: Readonly<Record<string, string>>;
}

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    /** Undefined for `defaultLogging`. */
    readonly logging?: LoggingSpec;
  }
}

export const defaultLogging: LoggingSpec = { driver: "json-file", options: { "max-size": "20m", "max-file": "5" } };

export function describeLogging({ logging = defaultLogging }: Pick<ClusterSpec, "logging">): string {
  const options = Object.entries(logging.options).map(([name, value]) => `${name}=${value}`);
  return [logging.driver, ...options.sort()].join(" ");
}

export const logging: Feature = {
  keys,
  read(root: Section<typeof keys>) {
    const { driver, options } = root.section("logging").values();
    // A slow log server must not block PostgreSQL.
    const defaults = driver === defaultLogging.driver ? defaultLogging.options : { mode: "non-blocking" };
    const declared = { logging: { driver, options: { ...defaults, ...options } } };
    return describeLogging(declared) === describeLogging({}) ? {} : declared;
  },
  edits({ spec: old }, { spec }) {
    const edit = difference("logging", describeLogging(old), describeLogging(spec));
    return [...change("proxy", edit), ...change("pool", old.pooling ? edit : []), ...change("replace", edit)];
  },
};
