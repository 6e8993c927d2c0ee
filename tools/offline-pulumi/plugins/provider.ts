import { createRequire } from "node:module";
import type { Server, ServerUnaryCall, StatusObject, sendUnaryData } from "@grpc/grpc-js";
import type * as messages from "@pulumi/pulumi/proto/provider_pb.js";
import { diffState, markSecrets, type PropertyChange, plannedOutputs, readInputs, topLevelName } from "./changes.ts";
import {
  decodeProperties,
  type EngineLog,
  encodeProperties,
  type LogSeverity,
  mapValues,
  type PluginServices,
  type PropertyMap,
  type PropertyValue,
  revealSecrets,
  unknown,
} from "./protocol.ts";
import { checkInputs, type Fields, type ResourceSchema } from "./schema.ts";

const require = createRequire(import.meta.url);
const grpc: typeof import("@grpc/grpc-js") = require("@grpc/grpc-js");
const empty: typeof import("google-protobuf/google/protobuf/empty_pb.js") = require("google-protobuf/google/protobuf/empty_pb.js");
const plugin: typeof import("@pulumi/pulumi/proto/plugin_pb.js") = require("@pulumi/pulumi/proto/plugin_pb.js");
const provider: typeof messages = require("@pulumi/pulumi/proto/provider_pb.js");

/** The context of an operation on a resource. */
export interface Operation {
  /** The resource's logical name. */
  name: string;
  /** Aborted by Ctrl-C and by a resource's custom timeout. */
  signal: AbortSignal;
  /** Shows a line as the resource's current status. */
  log(severity: LogSeverity, message: string): void;
}

/** The actual state of a resource: the provider's id and all outputs. */
export interface ResourceState {
  id: string;
  outputs: PropertyMap;
}

/**
 * A resource type. All values are plain: secret marks are removed before and restored after, defaults are applied, and
 * what the schema does not allow has been rejected.
 */
export interface Resource {
  schema: ResourceSchema;
  /** `wanted` holds each input, or its default, or null. Throws `PartlyCreatedError` if the resource is incomplete. */
  create(wanted: PropertyMap, operation: Operation): Promise<ResourceState>;
  /** The current state, or undefined if it is gone. Without `read`, the recorded state is trusted. */
  read?(id: string, state: PropertyMap): Promise<ResourceState | undefined>;
  /** Changes a resource from `state` to `wanted`; returns its new outputs. Without `update`, changes are recorded only. */
  update?(id: string, state: PropertyMap, wanted: PropertyMap, operation: Operation): Promise<PropertyMap>;
  /** Deletes the resource; not an error if it is already gone. */
  delete?(id: string, state: PropertyMap, operation: Operation): Promise<void>;
  /** Changes that are not caused by inputs, such as a certificate that is about to expire. */
  extraChanges?(state: PropertyMap, wanted: PropertyMap): PropertyChange[];
}

/** The resource exists, but not as wanted: it is recorded with the error, and the next `up` replaces it. */
export class PartlyCreatedError extends Error {
  readonly state: ResourceState;

  constructor(state: ResourceState, reason: string) {
    super(reason);
    this.state = state;
  }
}

/** A resource plugin. */
export interface ProviderDefinition {
  resources: Resource[];
  config?: Fields;
  configure?(config: PropertyMap): Promise<void>;
}

/** Implements the gRPC service `ResourceProvider` for a list of resource types. */
export class ResourceProvider implements PluginServices {
  readonly #version: string;
  readonly #definition: ProviderDefinition;
  readonly #log: EngineLog;
  readonly #cancelled = new AbortController();
  readonly #running = new Set<Promise<unknown>>();

  constructor(version: string, definition: ProviderDefinition, log: EngineLog) {
    this.#version = version;
    this.#definition = definition;
    this.#log = log;
  }

  register(server: Server): void {
    const { config = {}, configure } = this.#definition;
    const configSchema: ResourceSchema = { token: "", inputs: config, outputs: {} };
    const done = () => new empty.Empty();
    const handlers: Record<string, (request: never) => unknown> = {
      handshake: () => new provider.ProviderHandshakeResponse().setAcceptSecrets(true),
      getPluginInfo: () => new plugin.PluginInfo().setVersion(this.#version),
      attach: done,
      cancel: () => {
        this.#cancelled.abort();
        return done();
      },
      checkConfig: (request: messages.CheckRequest) => {
        const given = decodeProperties(request.getNews());
        const { version: _version, pluginDownloadURL: _url, ...settings } = given;
        return checkResponse(given, checkInputs(config, settings));
      },
      diffConfig: (request: messages.DiffRequest) =>
        diffResponse(diffState(configSchema, plain(request.getOlds()), plain(request.getNews())), configSchema),
      configure: async (request: messages.ConfigureRequest) => {
        await configure?.(plain(request.getArgs()));
        return new provider.ConfigureResponse().setAcceptsecrets(true).setSupportspreview(true);
      },
      check: (request: messages.CheckRequest) => {
        const inputs = decodeProperties(request.getNews());
        return checkResponse(inputs, checkInputs(this.#resource(request.getUrn()).schema.inputs, inputs));
      },
      diff: (request: messages.DiffRequest) => this.#diff(request),
      create: (request: messages.CreateRequest) => this.#create(request),
      read: (request: messages.ReadRequest) => this.#read(request),
      update: (request: messages.UpdateRequest) => this.#update(request),
      delete: async (request: messages.DeleteRequest) => {
        const resource = this.#resource(request.getUrn());
        await resource.delete?.(request.getId(), plain(request.getProperties()), this.#operation(request));
        return done();
      },
    };
    server.addService(
      require("@pulumi/pulumi/proto/provider_grpc_pb.js").ResourceProviderService,
      mapValues(handlers, (handler) => this.#unary(handler)),
    );
  }

  /** Aborts running operations and waits for them to end. */
  async close(): Promise<void> {
    this.#cancelled.abort();
    await Promise.allSettled(this.#running);
  }

  #unary(handler: (request: never) => unknown) {
    return (call: ServerUnaryCall<unknown, unknown>, respond: sendUnaryData<unknown>) => {
      const handled = (async () => handler(call.request as never))()
        .finally(() => this.#log.flush())
        .then(
          (response) => respond(null, response),
          (error) => respond(toStatus(error)),
        );
      this.#running.add(handled);
      handled.finally(() => this.#running.delete(handled));
    };
  }

  #resource(urn: string): Resource {
    const type = urn.split("::")[2]?.split("$").at(-1);
    const resource = this.#definition.resources.find(({ schema }) => schema.token === type);
    if (resource !== undefined) return resource;
    const known = this.#definition.resources.map(({ schema }) => schema.token).join(", ");
    throw new Error(`${type} is not supported by the stand-ins for Pulumi's plugins (supported here: ${known})`);
  }

  #operation(request: { getUrn(): string; getTimeout(): number }): Operation {
    const [urn, seconds] = [request.getUrn(), request.getTimeout()];
    const timeout = seconds > 0 ? [AbortSignal.timeout(seconds * 1000)] : [];
    return {
      name: urn.split("::").slice(3).join("::"),
      signal: AbortSignal.any([this.#cancelled.signal, ...timeout]),
      log: (severity, message) => this.#log.status(urn, severity, message),
    };
  }

  #diff(request: messages.DiffRequest) {
    const { schema, extraChanges } = this.#resource(request.getUrn());
    const [state, inputs] = [plain(request.getOlds()), plain(request.getNews())];
    const changes = [...diffState(schema, state, inputs), ...(extraChanges?.(state, inputs) ?? [])];
    const ignored = (path: string) =>
      request
        .getIgnorechangesList()
        .some((at) => path === at || path.startsWith(`${at}.`) || path.startsWith(`${at}[`));
    return diffResponse(
      changes.filter(({ path }) => !ignored(path)),
      schema,
    );
  }

  async #create(request: messages.CreateRequest) {
    const { schema, create } = this.#resource(request.getUrn());
    const inputs = decodeProperties(request.getProperties());
    const planned = plannedOutputs(schema, revealSecrets(inputs));
    const record = (id: PropertyValue, outputs: PropertyMap) => stateRecord(schema, id, outputs, inputs);
    if (request.getPreview()) return new provider.CreateResponse().setProperties(record(unknown, planned));
    try {
      const { id, outputs } = await create(withoutUnknowns(planned), this.#operation(request));
      return new provider.CreateResponse().setId(id).setProperties(record(id, outputs));
    } catch (error) {
      if (!(error instanceof PartlyCreatedError)) throw error;
      const { id, outputs } = error.state;
      const detail = new provider.ErrorResourceInitFailed().setId(id).setProperties(record(id, outputs));
      throw new InitFailedError(
        error.message,
        detail.setInputs(request.getProperties()).setReasonsList([error.message]),
      );
    }
  }

  async #read(request: messages.ReadRequest) {
    const { schema, read } = this.#resource(request.getUrn());
    const [state, inputs] = [decodeProperties(request.getProperties()), decodeProperties(request.getInputs())];
    if (Object.keys(state).length === 0) throw new Error(`importing a ${schema.token} needs the official plugins`);
    const id = request.getId();
    const actual = read === undefined ? { id, outputs: revealSecrets(state) } : await read(id, revealSecrets(state));
    if (actual === undefined) return new provider.ReadResponse();
    return new provider.ReadResponse()
      .setId(actual.id)
      .setProperties(stateRecord(schema, actual.id, actual.outputs, inputs))
      .setInputs(
        encodeProperties(markSecrets(schema, revealSecrets(readInputs(schema, inputs, actual.outputs)), inputs)),
      );
  }

  async #update(request: messages.UpdateRequest) {
    const { schema, update } = this.#resource(request.getUrn());
    const [id, state, inputs] = [request.getId(), plain(request.getOlds()), decodeProperties(request.getNews())];
    const planned = plannedOutputs(schema, revealSecrets(inputs), state);
    const outputs =
      request.getPreview() || update === undefined
        ? planned
        : await update(id, state, withoutUnknowns(planned), this.#operation(request));
    return new provider.UpdateResponse().setProperties(stateRecord(schema, id, outputs, inputs));
  }
}

const plain = (message: Parameters<typeof decodeProperties>[0]): PropertyMap =>
  revealSecrets(decodeProperties(message));

const withoutUnknowns = (planned: PropertyMap): PropertyMap =>
  mapValues(planned, (value) => (value === unknown ? null : value));

/**
 * The outputs as Pulumi records them. Drops the delta in which an official plugin notes how its outputs differ from
 * Terraform's: it is valid only for those exact outputs, and the plugin would fail on others. Without a delta, the
 * plugin derives its state from the outputs.
 */
function stateRecord(schema: ResourceSchema, id: PropertyValue, outputs: PropertyMap, inputs: PropertyMap) {
  const { __pulumi_raw_state_delta: _, ...remaining } = outputs;
  return encodeProperties({
    ...markSecrets(schema, remaining, inputs),
    ...(schema.idInOutputs && { id }),
    ...(schema.meta && { __meta: JSON.stringify(schema.meta) }),
  });
}

function checkResponse(inputs: PropertyMap, reasons: string[]) {
  return new provider.CheckResponse()
    .setInputs(encodeProperties(inputs))
    .setFailuresList(reasons.map((reason) => new provider.CheckFailure().setReason(reason)));
}

function diffResponse(changes: PropertyChange[], { deleteBeforeReplace, coarseDiff }: ResourceSchema) {
  const { DIFF_SOME: some, DIFF_NONE: none } = provider.DiffResponse.DiffChanges;
  const kinds = provider.PropertyDiff.Kind;
  const names = (of: PropertyChange[]) => [...new Set(of.map(topLevelName))].sort();
  const replaces = changes.filter((change) => change.replaces);
  const renamed = changes.some(({ path }) => path === "name");
  const deletesFirst = deleteBeforeReplace === "always" || (deleteBeforeReplace === "sameName" && !renamed);
  const response = new provider.DiffResponse()
    .setChanges(changes.length > 0 ? some : none)
    .setReplacesList(names(replaces))
    .setDiffsList(names(changes))
    .setHasdetaileddiff(!coarseDiff)
    .setDeletebeforereplace(deletesFirst && replaces.length > 0);
  for (const { path, kind, replaces: replace } of coarseDiff ? [] : changes) {
    const name = kind.toUpperCase() as "ADD" | "DELETE" | "UPDATE";
    const change = new provider.PropertyDiff().setKind(kinds[replace ? (`${name}_REPLACE` as const) : name]);
    response.getDetaileddiffMap().set(path, change);
  }
  return response;
}

/** Carries what was created along with the error, so that the engine records it. */
class InitFailedError extends Error {
  readonly detail: messages.ErrorResourceInitFailed;

  constructor(message: string, detail: messages.ErrorResourceInitFailed) {
    super(message);
    this.detail = detail;
  }
}

/** A gRPC error: only the message for errors that users can act on, the stack trace for our own bugs. */
export function toStatus(error: unknown): Partial<StatusObject> {
  const isBug = error instanceof TypeError || error instanceof ReferenceError || error instanceof RangeError;
  const message = error instanceof Error ? (isBug && error.stack) || error.message : String(error);
  const metadata = new grpc.Metadata();
  if (error instanceof InitFailedError) {
    const any: typeof import("google-protobuf/google/protobuf/any_pb.js") = require("google-protobuf/google/protobuf/any_pb.js");
    const status: typeof import("@pulumi/pulumi/proto/status_pb.js") = require("@pulumi/pulumi/proto/status_pb.js");
    const detail = new any.Any();
    detail.pack(error.detail.serializeBinary(), "pulumirpc.ErrorResourceInitFailed");
    const details = new status.Status().setCode(grpc.status.UNKNOWN).setMessage(message).setDetailsList([detail]);
    metadata.set("grpc-status-details-bin", Buffer.from(details.serializeBinary()));
  }
  return { code: grpc.status.UNKNOWN, details: message, metadata };
}
