import { BlockList, isIP } from "node:net";
import * as v from "valibot";
import { type Change, change, difference, markAccessLoss } from "../../model/change.ts";
import type { Feature } from "../../model/feature.ts";
import { allowedNetworks, isLoopback } from "../../model/guarantees.ts";
import type { Keys } from "../../model/keys/key.ts";
import type { Section } from "../../model/keys/section.ts";

/** Whether `text` is an IPv4 address, or a network without host bits. Programs disagree on what `10.0.0.5/24` means. */
function isNetwork(text: string): boolean {
  const [, address = "", bits = "32"] = /^([\d.]+)(?:\/([12]?\d|3[0-2]))?$/.exec(text) ?? [];
  const number = address.split(".").reduce((sum, byte) => sum * 256 + Number(byte), 0);
  return isIP(address) === 4 && number % 2 ** (32 - Number(bits)) === 0;
}

const keys = {
  allow: {
    text: "The addresses from which clients may connect, on all client ports. The Docker hosts and the cluster's network are always allowed. See [Network access](../how-to/network-access.md).",
    placeholder: "192.0.2.#",
    schema: v.pipe(
      v.array(
        v.pipe(
          v.string("has an entry that is not text"),
          v.check(isNetwork, ({ input }) => `has ${JSON.stringify(input)}, which is not an IPv4 address or network`),
        ),
        "is not a list",
      ),
      v.description("a list of IPv4 addresses, and of networks without host bits: [203.0.113.7, 10.0.0.0/24]"),
    ),
    otherwise: "every address that reaches `publishAddress`; an empty list counts as not set",
  },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    /** The networks of allowed clients, in CIDR notation. Undefined if all are allowed. */
    readonly allow?: readonly string[];
  }
}

/** Whether one of `networks` contains all of `network`. All are in CIDR notation. */
export function covers(networks: readonly string[], network: string): boolean {
  const [address = "", bits] = network.split("/");
  const list = new BlockList();
  for (const [base = "", prefix] of networks.map((each) => each.split("/")))
    if (Number(prefix) <= Number(bits)) list.addSubnet(base, Number(prefix));
  return list.check(address);
}

const privateNetworks = ["10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];

/** Restricts client addresses. The proxy, the pooler and pg_hba.conf each enforce the list: see ADR 0087. */
export const allowList: Feature = {
  keys,
  read(root: Section<typeof keys>, { publishAddress }) {
    const entries = root.read("allow");
    if (entries === undefined || entries.length === 0) return {};
    if (isIP(publishAddress) === 6 && !isLoopback(publishAddress)) {
      const problem = `cannot be enforced at ${publishAddress}: Docker forwards IPv6 clients without their addresses`;
      root.refuse("allow", problem, "an IPv4 `publishAddress`");
    }
    return { allow: [...new Set(entries.map((each) => (each.includes("/") ? each : `${each}/32`)))] };
  },
  notes(_root, { allow, publishAddress, hosts }) {
    const addresses = [publishAddress, ...hosts.map(({ address }) => address)];
    const open = addresses.find((each) => isIP(each) === 4 && !covers(privateNetworks, `${each}/32`));
    if (allow || open === undefined) return [];
    return [`the ports at ${open} accept clients from any address, and Docker bypasses host firewalls; set \`allow\``];
  },
  files: (plan) => (plan.allow ? { "allow.list": `${allowedNetworks(plan).join("\n")}\n` } : {}),
  edits({ spec: { allow: old } }, { spec: { allow: current } }): readonly Change[] {
    const text = difference("allow", old?.join(" "), current?.join(" "));
    if (!current) return change("reload", text, [], "clients may connect from any address that reaches the ports");
    if ((old ?? ["0.0.0.0/0"]).every((each) => covers(current, each))) return change("reload", text);
    return markAccessLoss(
      change("reload", text, [], "new connections from other addresses are refused; open ones stay"),
    );
  },
};
