import * as pulumi from "@pulumi/pulumi";

/** Whether this is a test of a program, with Pulumi's mocks: no engine runs it. */
export const isMocked = (): boolean => pulumi.runtime.getEngine() === undefined;
