import * as pulumi from "@pulumi/pulumi";
import { Faults } from "../src/model/keys/faults.ts";
import type { Key } from "../src/model/keys/key.ts";
import { keys } from "../src/plan/stackFile/keys.ts";
import { addSecretValues, secretValues } from "../src/util/redact.ts";
import { UserError } from "../src/util/userError.ts";

// The cluster is always planned with plain values. A placeholder stands for each value that is not known yet, and resource
// properties that contain a placeholder or a secret become unknown or secret again. See ADR 0101.

/** An argument that is an output or a promise. */
interface LateValue {
  readonly path: string;
  readonly output: pulumi.Output<unknown>;
  readonly placeholder: string;
  set(value: unknown): void;
}

/** What Pulumi's SDK does not publish of an output. `apply` is not called for an unknown value. */
interface OutputState {
  readonly isKnown: Promise<boolean>;
  readonly isSecret: Promise<boolean>;
  promise(): Promise<unknown>;
}

export const unknownOutput = (): pulumi.Output<never> =>
  pulumi.output((pulumi as unknown as { unknown: never }).unknown);

const isUnresolved = (value: unknown): boolean => pulumi.Output.isInstance(value) || value instanceof Promise;
const isCollection = (value: unknown): value is Record<string, unknown> =>
  Array.isArray(value) || Object.prototype.toString.call(value) === "[object Object]";

/** The text that Pulumi substitutes for an output in a template string. */
const stringifiedOutput = /Calling \[to(?:String|JSON)\] on an \[Output<T>\]/;

/** The properties of the cluster's resources that are derived from inputs. */
const derivedProperties = ["environment", "ports", "labels", "host", "sshOpts", "dnsNames", "ipAddresses"];

/** The arguments of a program's `PostgresCluster`. */
export class Inputs<Args extends object> {
  /** With placeholders, until `resolve` replaces those whose values are known. Secret keys are left as they are. */
  readonly args: Args;
  readonly late: LateValue[] = [];
  /** After `resolve`. Empty except in a preview. */
  readonly unknown: LateValue[] = [];
  private readonly secrets: string[] = [];
  private readonly faults = new Faults();

  /** Throws a RunError for an output at a key that takes none. */
  constructor(args: Args, source: string) {
    this.args = this.copy(args as Record<string, unknown>, { keys }, "") as Args;
    try {
      this.faults.throwIfAny(source);
    } catch (error) {
      throw error instanceof UserError ? new pulumi.RunError(error.message) : error;
    }
  }

  private copy(given: Record<string, unknown>, parent: Key | undefined, parentPath: string): object {
    const isList = Array.isArray(given);
    const copy = (isList ? [] : {}) as Record<string, unknown>;
    for (const [name, value] of Object.entries(given)) {
      const key = isList ? parent : parent?.keys?.[name];
      const path = isList ? `${parentPath}[${name}]` : `${parentPath && `${parentPath}.`}${name}`;
      copy[name] = value;
      if (typeof value === "string" && stringifiedOutput.test(value)) {
        const allowed = key?.placeholder || key?.secret ? "pulumi.interpolate`…`" : "a plain string";
        this.faults.add({
          path,
          problem: "has an output in a template string, which does not give its value",
          allowed,
        });
      } else if (!isUnresolved(value)) {
        if (isCollection(value)) copy[name] = this.copy(value, key, path);
      } else if (key?.placeholder) {
        // With `hosts`, no other `publishAddress` is valid. All numbers have three digits, so that none contains another.
        const isWildcard = path === "publishAddress" && given.hosts !== undefined;
        const placeholder = isWildcard ? "0.0.0.0" : key.placeholder.replace("#", `${100 + (this.late.length % 155)}`);
        copy[name] = path === "allow" ? [placeholder] : placeholder;
        const set = (resolved: unknown) => Object.assign(copy, { [name]: resolved });
        this.late.push({ path, placeholder, set, output: pulumi.output(value) });
      } else if (!key?.secret) this.refuse(path, key);
    }
    return copy;
  }

  private refuse(path: string, key: Key | undefined): void {
    const inner = Object.entries(key?.keys ?? {}).flatMap(([name, { placeholder }]) => (placeholder ? name : []));
    this.faults.add({
      path,
      problem:
        "is an output or a promise, but a preview needs its value to tell which resources exist and what they do",
      allowed: `a plain value${inner.length > 0 ? `, which may have outputs at ${inner.join(", ")}` : ""}`,
      remedy: "await the promise, or read the value from pulumi.Config or a StackReference's getOutputDetails",
    });
  }

  /** Waits for the resources from which the values come. */
  async resolve(): Promise<void> {
    for (const late of this.late) {
      const state = late.output as unknown as OutputState;
      const [isKnown, isSecret, value] = await Promise.all([state.isKnown, state.isSecret, state.promise()]);
      if (!isKnown) this.unknown.push(late);
      else late.set(value);
      // By word, because a list or a text of several lines is rendered in other forms.
      if (isKnown && isSecret) this.secrets.push(...([value].flat().join(" ").match(/\S+/g) ?? []));
    }
    addSecretValues(this.secrets);
  }

  /** Makes each text in `value` unknown that contains a placeholder, and each secret that contains a secret. */
  mark(value: unknown): unknown {
    if (this.unknown.length + this.secrets.length === 0) return value;
    if (pulumi.Output.isInstance(value)) return value.apply((resolved) => pulumi.output(this.mark(resolved)));
    if (Array.isArray(value)) return value.map((each) => this.mark(each));
    if (isCollection(value))
      return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, this.mark(each)]));
    if (typeof value !== "string") return value;
    if (this.unknown.some(({ placeholder }) => value.includes(placeholder))) return unknownOutput();
    return this.secrets.some((each) => value.includes(each)) ? pulumi.secret(value) : value;
  }

  /** Applies `mark` to the cluster's resources, and tells its hooks what to redact. */
  readonly transformation: pulumi.ResourceTransformation = ({ props, opts }) => {
    for (const name of derivedProperties) if (props[name] !== undefined) props[name] = this.mark(props[name]);
    if (props.environment && this.secrets.length > 0)
      props.environment[secretValues] = pulumi.secret(JSON.stringify(this.secrets));
    return { props, opts };
  };
}
