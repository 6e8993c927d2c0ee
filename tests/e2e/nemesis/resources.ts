import type { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

/** What a long-running process uses. A fault may have restarted it, so its age tells what a sample can show. */
export interface Usage {
  readonly program: keyof typeof programs;
  readonly ageSeconds: number;
  readonly megabytes: number;
  readonly threads: number;
  readonly openFiles: number;
}

/** The prefix of each program's containers, and the options with which `pgrep` finds it. */
const programs = {
  Patroni: ["pg-", "--oldest --parent 1 -x node"],
  etcd: ["arbiter-h", "--newest -x etcd"],
  HAProxy: ["proxy-h", "--newest -x haproxy"],
} as const;

export async function readUsage({ cluster, numbers }: ClusterOnHosts): Promise<Usage[]> {
  const read = async (program: Usage["program"], host: number): Promise<Usage[]> => {
    const [prefix, options] = programs[program];
    const script = `pid=$(pgrep ${options}) && echo $(ps -o etimes=,rss=,nlwp= $pid) $(ls /proc/$pid/fd | wc -l)`;
    const { exitCode, stdout } = await cluster.container(`${prefix}${host}`).exec(["sh", "-c", script]);
    if (exitCode !== 0) return []; // still starting after a fault
    const [ageSeconds, kilobytes, threads, openFiles] = stdout.split(" ").map(Number) as [
      number,
      number,
      number,
      number,
    ];
    return [{ program, ageSeconds, megabytes: Math.round(kilobytes / 1024), threads, openFiles }];
  };
  const names = Object.keys(programs) as Usage["program"][];
  return (await Promise.all(names.flatMap((program) => numbers.map((host) => read(program, host))))).flat();
}

/** The highest values of each program, in one line. */
export function describeUsage(samples: readonly Usage[]): string {
  const described = [...Map.groupBy(samples, ({ program }) => program)].map(([program, own]) => {
    const most = (key: Exclude<keyof Usage, "program">) => Math.max(...own.map((each) => each[key]));
    return `${program} ${most("megabytes")} MB, ${most("openFiles")} files, ${most("threads")} threads, ${most("ageSeconds")} s old`;
  });
  return described.join("; ");
}
