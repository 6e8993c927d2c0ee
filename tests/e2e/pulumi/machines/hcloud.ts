import * as command from "@pulumi/command";
import * as pulumi from "@pulumi/pulumi";

// What examples/hetzner uses of @pulumi/hcloud. Servers are created and deleted by cloud.ts; the other resources do nothing.

class Inert extends command.local.Command {
  constructor(name: string) {
    super(`${new.target.name}-${name}`, { create: ":" });
  }
}

export class Network extends Inert {}
export class Firewall extends Inert {}
export class PlacementGroup extends Inert {}

export class NetworkSubnet extends Inert {
  readonly ipRange: pulumi.Output<string>;

  constructor(name: string, { ipRange }: { ipRange: string }) {
    super(name);
    this.ipRange = this.id.apply(() => ipRange);
  }
}

const request = "curl -sSf --noproxy '*' --unix-socket ../cloud.sock";

export class Server {
  readonly id: pulumi.Output<string>;
  readonly ipv4Address: pulumi.Output<string>;

  constructor(
    name: string,
    { image, serverType, userData }: { image: string; serverType: string; userData: string },
    { replaceOnChanges, ...options }: pulumi.CustomResourceOptions,
  ) {
    const args = {
      create: `${request} --data-binary "$USER_DATA" http://cloud/`,
      delete: `${request} -X DELETE http://cloud/$PULUMI_COMMAND_STDOUT`,
      environment: { USER_DATA: userData },
      // By itself, the provider changes a server's type in place.
      triggers: [image, replaceOnChanges?.includes("serverType") ? serverType : "any"],
    };
    const { stdout } = new command.local.Command(`server-${name}`, args, { ...options, ignoreChanges: [] });
    this.id = pulumi.unsecret(stdout);
    this.ipv4Address = pulumi.interpolate`10.92.0.${this.id}`;
  }
}

export class ServerNetwork {
  readonly ip: pulumi.Output<string>;

  constructor(_name: string, { serverId }: { serverId: pulumi.Output<number> }) {
    this.ip = pulumi.interpolate`10.92.0.${serverId}`;
  }
}
