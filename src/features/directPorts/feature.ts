import { type Change, change, difference, markAccessLoss } from "../../model/change.ts";
import type { Feature } from "../../model/feature.ts";

/** `nodes[].directPort`: clients that find the primary themselves connect to the nodes without the proxy. */
export const directPorts: Feature = {
  keys: {},
  read(root, { nodes }) {
    if (nodes.every(({ directPort }) => directPort === undefined)) return {};
    const refuse = (problem: string, remedy: string) =>
      root.faults.add({
        path: "nodes[].directPort",
        problem,
        allowed: "a port on every node that can be the primary, or on none",
        remedy,
      });
    // A subscriber has `port`. It is writable, so a driver would take it for the primary.
    for (const { name, port, directPort } of nodes) {
      if (port !== undefined && directPort !== undefined) refuse(`is set on ${name}, a subscriber`, "remove it there");
      if (port === undefined && directPort === undefined)
        refuse(`is missing on ${name}, which clients could not reach after a failover`, "add it there");
    }
    if (nodes.some(({ postgres }) => postgres !== undefined))
      refuse(
        "cannot be used in a major upgrade, which replaces all nodes",
        "move the clients to `port`, and remove the key until the upgrade is done",
      );
    return {};
  },
  edits({ spec: old }, { spec }): readonly Change[] {
    const danger = "clients need the new `directConnectionString`";
    return spec.nodes.flatMap(({ name, directPort }) => {
      const before = old.nodes.find((node) => node.name === name);
      const port = difference("directPort", before?.directPort, directPort);
      if (!before) return change("inPlace", port, [name], danger);
      if (!before.directPort) return change("replace", port, [name]);
      const address = difference("publishAddress", old.publishAddress, spec.publishAddress);
      return [
        ...markAccessLoss(change("replace", port, [name], directPort ? danger : "its clients must use `port`")),
        ...change("replace", address, [name]),
      ];
    });
  },
};
