import type { Container } from "../docker/container.ts";
import { internalHostName } from "../model/paths.ts";
import { reducePoolSize } from "./alerts.ts";

export interface SessionSummary {
  /** The largest groups of sessions, such as `97 of app in app (90 idle, 7 SELECT)`. */
  readonly text: string;
  /** Whether more than half of the sessions come from the pooler. */
  readonly mostlyPooled?: boolean;
}

/** Finds who holds a server's connections. It reads the process titles, because the server may have no connection left. */
export async function readSessions(container: Container): Promise<SessionSummary> {
  const script = `getent hosts ${internalHostName("pool")} | cut -d ' ' -f 1
cat /proc/[0-9]*/cmdline 2> /dev/null | tr '\\0' '\\n'`;
  const titles = await container.run(["bash", "-c", script]);
  return summariseTitles(titles, /^\d+\.\d+\.\d+\.\d+$/m.exec(titles)?.[0]);
}

/** Summarises process titles of the form `postgres: CLUSTER: USER DATABASE ADDRESS(PORT) ACTIVITY`. */
export function summariseTitles(titles: string, poolerAddress?: string): SessionSummary {
  const sessions = [...titles.matchAll(/^postgres: (?:\S+: )?(?!walsender )(\S+) (\S+) ([^\s(]+)\(\d+\) (.+?) *$/gm)];
  const topThree = <T>(items: readonly T[], keyOf: (item: T) => string) =>
    [...Map.groupBy(items, keyOf)].sort(([, a], [, b]) => b.length - a.length).slice(0, 3);
  const pooled = sessions.filter(([, , , address]) => address === poolerAddress).length;
  const mostlyPooled = pooled > sessions.length / 2;
  const text = [
    ...topThree(sessions, ([, user, database]) => `${user} in ${database}`).map(([login, group]) => {
      const activities = topThree(group, ([, , , , activity]) => activity!).map(
        ([activity, { length }]) => `${length} ${activity}`,
      );
      return `${group.length} of ${login} (${activities.join(", ")})`;
    }),
    ...(mostlyPooled ? [`${pooled} in total through the pooler`] : []),
  ].join(", ");
  return { text, mostlyPooled };
}

export const exhaustedConnectionsRemedy = ({ mostlyPooled }: Pick<SessionSummary, "mostlyPooled">): string =>
  `${mostlyPooled ? reducePoolSize : "make applications close connections, for example by restarting them"}. To allow more, raise \`max_connections\` in \`parameters\``;
