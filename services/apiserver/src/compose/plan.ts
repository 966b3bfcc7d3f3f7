/**
 * The release that a client of gRPC has requested. The plan is made in a child process, which also decodes the
 * project's history: both are a tenant's input. This process only serves its reads, and writes the result.
 */
import { type Api, type KubeObject, type Project, type ProjectSpec, SELFSUBJECTACCESSREVIEWS } from "@trireme/api";
import { TriremeError, assert } from "@trireme/base";
import { dnsLabel } from "@trireme/compose";
import type { Compose } from "@trireme/proto/trireme/api/v1/deploy";
import {
  DEFAULT_TIMEOUT_MS,
  applyObject,
  asApplied,
  createVolumes,
  deletePulled,
  storeOf,
  writeParts,
  writeSpec,
} from "@trireme/release";
import { readManifest } from "../apply/manifest.ts";
import { applyObjects } from "../apply/route.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import type { Caller } from "../request/request.ts";
import { JobProcess, programBeside } from "../yaml/job-process.ts";
import { type ImageParts, PlanImages } from "./images.ts";
import type { Job, PlanJob, Planned } from "./planner.ts";
import { type Reads, type Settled, serveReads, unwrap } from "./reads.ts";

/** The first round lists the images. Only a concurrent release or pull changes the list, and causes a third. */
const MAX_ROUNDS = 4;

const planner = new JobProcess<Job, Settled<unknown>>({
  program: programBeside(import.meta.url, "compose"),
  maxWaitingPerUser: 16,
  exceeded: (limit) => `the project takes too much ${limit} to plan; split it, or use \`tri up\``,
});

/** The call for which a release is planned. */
export interface ComposeCall {
  readonly caller: Caller;
  readonly signal: AbortSignal;
  /** Yields to other callers. May throw once the call is cancelled, which also stops a submission between its writes. */
  turn(): Promise<void> | undefined;
}

export type PlanRequest = PlanJob & {
  /** Receives the steps that take long, such as the pull of an image. */
  readonly report?: (message: string) => void;
};

export interface ReleasePlan extends Pick<Planned, "mustWait"> {
  /** One line for each change, as `tri plan` prints it. */
  readonly changes: string[];
  /** `submit` may add to them. */
  readonly warnings: string[];
  /**
   * Creates the namespace and the new volumes, stores the version, and replaces the spec of the Project. `spec`
   * overrides fields such as `requestID` and `timeoutSeconds`. The release then needs no client. `write` may add
   * a precondition.
   */
  submit(spec: Partial<ProjectSpec>, write?: typeof writeSpec): Promise<Project>;
}

/** Returns the project name that a compose file or its variables set. */
export async function declaredName({ caller, signal }: ComposeCall, compose: Compose): Promise<string | undefined> {
  const settled = await planner.run({ nameOf: compose }, caller.actor ?? caller.user, undefined, signal);
  return unwrap(settled) as string | undefined;
}

/**
 * Plans a release or a removal as the command line does, with the caller's rights. Changes no object of the project.
 * Throws BadRequest or Forbidden with a cause for each problem, RequestEntityTooLarge and TooManyRequests at a limit,
 * and ServiceUnavailable if no node can inspect an image.
 */
export async function planRequest(parts: ImageParts, call: ComposeCall, request: PlanRequest): Promise<ReleasePlan> {
  const { namespace } = request;
  if ("compose" in request && dnsLabel(namespace) !== namespace) {
    const fix = "use at most 52 lower case letters, digits and hyphens";
    throw new TriremeError("BadRequest", `namespace: "${namespace}" is not the name of a project`, { fix });
  }
  const { changes, mustWait, secrets, spec: planned, storage, warnings } = await plan(parts, call, request);
  return {
    changes,
    warnings,
    mustWait,
    async submit(spec, write = writeSpec) {
      assert(!request.dryRun, "a dry run must not be submitted");
      throwIfCancelled(call);
      const api = apiAs(parts.pipeline, call.caller, () => call.turn());
      const create = async (kind: string): Promise<void> => {
        for (const object of storage?.created ?? [])
          if (object.kind === kind) await applyObject(api, asApplied(object));
      };
      const readOnlyFolders = storage ? await createVolumes(api, storage, create, (text) => warnings.push(text)) : [];
      const store = storeOf(api, namespace);
      await writeParts(store, secrets);
      const defaults = { timeoutSeconds: DEFAULT_TIMEOUT_MS / 1000, onFailure: "RollBack", readOnlyFolders };
      if (storage) await deletePulled(api, namespace);
      // The last write, so that a call does not fail although its release runs.
      return write(store, { ...defaults, ...planned, ...spec });
    },
  };
}

async function plan(
  parts: ImageParts,
  call: ComposeCall,
  { report = () => {}, ...job }: PlanRequest,
): Promise<Planned> {
  const { caller, signal } = call;
  const images = new PlanImages(parts, caller, { namespace: job.namespace, signal });
  // Once the call is cancelled, the next read fails and so frees the planner.
  const api = apiAs(parts.pipeline, withoutAuditedBodies(caller), () => {
    throwIfCancelled(call);
    return call.turn();
  });
  const dryRunManifest: Reads["dryRunManifest"] = async (list, fieldManager) => {
    const objects = await readManifest(Buffer.from(JSON.stringify(list)), caller.user);
    // Plans run one at a time, which bounds their memory.
    const own = { caller: withoutAuditedBodies(caller), buffer() {}, throwIfCancelled: () => throwIfCancelled(call) };
    return { items: await applyObjects(parts.pipeline, own, objects, { fieldManager, force: true }, true) };
  };
  for (let round = 1; ; round++) {
    const answer = serveReads({ ...readsOf(api, images), dryRunManifest });
    const settled = await planner
      .run(job, caller.actor ?? caller.user, answer, signal)
      .finally(() => throwIfCancelled(call));
    if (images.isComplete) return unwrap(settled) as Planned;
    if (round === MAX_ROUNDS)
      throw new TriremeError("ServiceUnavailable", `other releases keep changing the images of ${job.namespace}`);
    await images.inspectWanted(report);
  }
}

function throwIfCancelled({ signal }: ComposeCall): void {
  if (signal.aborted) throw new TriremeError("Cancelled", "the call has ended");
}

function readsOf(api: Api, images: PlanImages): Omit<Reads, "dryRunManifest"> {
  return {
    get: (of, name) => api.resource<KubeObject>(...of).get(name),
    list: (of, options) => api.resource<KubeObject>(...of).list(options),
    async dryRun(of, name, patch) {
      let warnings = "";
      const onWarnings = (text: string): void => {
        warnings = text;
      };
      const object = await api.resource<KubeObject>(...of).patch(name, { ...patch, dryRun: true, onWarnings });
      return { object, warnings };
    },
    review: (object) => api.resource<KubeObject>(SELFSUBJECTACCESSREVIEWS).create(object),
    listImages: () => images.list(),
    inspect: (request) => images.inspect(request),
  };
}

/** The objects of a dry run contain the caller's variables and files, which no audit policy may record. */
function withoutAuditedBodies({ audit, ...caller }: Caller): Caller {
  if (audit === undefined) return caller;
  return {
    ...caller,
    audit(...request) {
      const operation = audit(...request);
      return {
        requestBody() {},
        responseBody() {},
        completed: (code) => operation.completed(code),
        failed: (thrown) => operation.failed(thrown),
      };
    },
  };
}
