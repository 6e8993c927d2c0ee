import type { X509Certificate } from "node:crypto";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { breaking, type Finding, fail, pass } from "../../model/finding.ts";
import { limits } from "../../observe/alerts.ts";
import { commandLine } from "../../util/commandLine.ts";

/** A certificate's validity period, in milliseconds since the epoch. */
export interface Validity {
  readonly from: number;
  readonly to: number;
}

export const validityOf = ({ validFrom, validTo }: X509Certificate): Validity => ({
  from: Date.parse(validFrom),
  to: Date.parse(validTo),
});

/** Fails when a certificate is so close to its expiry that `up` should have renewed it. `now` in milliseconds since the epoch. */
export function examineValidity(plan: ClusterPlan, subject: string, { from, to }: Validity, now: number): Finding {
  const days = Math.floor((to - now) / 86_400_000);
  if (to - now < limits.certificate * (to - from)) {
    const when = days < 0 ? "has expired" : `expires in ${days} day${days === 1 ? "" : "s"}`;
    const finding = fail(
      "certificate",
      `${subject} ${when}`,
      `\`${commandLine("up")} --stack ${plan.stack}\` renews it`,
    );
    const networks = plan.containers.map(({ name }) => `network ${name}` as const);
    return days < 0 ? breaking(finding, "writes", "etcd", ...networks) : finding;
  }
  return pass("certificate", `${subject} is valid for ${days} day${days === 1 ? "" : "s"}`);
}
