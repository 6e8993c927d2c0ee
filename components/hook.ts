import * as command from "@pulumi/command";
import type * as pulumi from "@pulumi/pulumi";
import { scriptPath } from "../src/util/project.ts";

interface Hook {
  /** The task's name in src/apply/main.ts. Without one, the hook acts only when it is deleted. */
  readonly task?: string;
  readonly environment: Record<string, pulumi.Input<string>>;
  /** A shell command that runs instead of the task when the resource is created. */
  readonly create?: pulumi.Input<string>;
  /** A shell command that runs when the resource is deleted. */
  readonly remove?: string;
  /** A change of these replaces the resource. */
  readonly triggers?: pulumi.Input<unknown>[];
}

export const taskCommand = (task: string): string => `exec node ${scriptPath("apply/main")} ${task}`;

/**
 * Runs a task of src/apply, and again whenever `environment` differs from the last successful run. The previous output is not
 * passed in: a report about a thousand tables exceeds Linux's size limit for an environment variable.
 */
export function runHook(
  name: string,
  { task, environment, create, remove, triggers }: Hook,
  options: pulumi.CustomResourceOptions,
): command.local.Command {
  const run = task ? taskCommand(task) : ":";
  const args = {
    create: create ?? run,
    update: run,
    ...(remove && { delete: remove }),
    ...(triggers && { triggers }),
    environment,
    logging: command.local.Logging.Stderr,
    addPreviousOutputInEnv: false,
  };
  return new command.local.Command(name, args, options);
}
