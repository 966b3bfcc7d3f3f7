/** The client's half of a release. */
import {
  PROJECTS,
  type Project,
  type ProjectProblem,
  type ProjectSpec,
  apiVersionOf,
  isConditionTrue,
  shorten,
} from "@trireme/api";
import { TriremeError, hasCode, ignoring } from "@trireme/base";
import type { ProjectVersion } from "@trireme/compose";
import { type ProjectStore, writeVersion } from "./store.ts";

export function projectManifest(name: string, spec: ProjectSpec): Project {
  return { apiVersion: apiVersionOf(PROJECTS), kind: PROJECTS.kind, metadata: { name, namespace: name }, spec };
}

/** Replaces the spec, and creates the Project if it is missing. The namespace must exist. Idempotent. */
export async function writeSpec({ name, projects }: ProjectStore, spec: ProjectSpec): Promise<Project> {
  const replace = (): Promise<Project> =>
    projects.patch(name, { type: "json", body: [{ op: "add", path: "/spec", value: spec }] });
  return (
    (await ignoring("NotFound", replace())) ??
    (await ignoring("AlreadyExists", projects.create(projectManifest(name, spec)))) ??
    replace()
  );
}

/** Replaces the spec of `planned`. Throws Conflict if another request has replaced it first. */
export async function replaceSpec(
  { name, projects }: ProjectStore,
  spec: ProjectSpec,
  planned: Project,
): Promise<Project> {
  const { uid, generation } = planned.metadata;
  const body = [
    { op: "test", path: "/metadata/uid", value: uid },
    { op: "test", path: "/metadata/generation", value: generation },
    { op: "add", path: "/spec", value: spec },
  ];
  try {
    return await projects.patch(name, { type: "json", body });
  } catch (cause) {
    // A failed test and an invalid spec have the same code.
    if (!hasCode(cause, "Invalid")) throw cause;
    const { metadata } = await projects.get(name);
    if (metadata.uid === uid && metadata.generation === generation) throw cause;
    throw new TriremeError("Conflict", `another release of ${name} was requested first; plan again`, { cause });
  }
}

/**
 * Requests the release of a version. Once this has returned, the release needs no client. The later request wins, unless
 * it passes the Project that it has `planned` with. Idempotent without it.
 */
export async function submitRelease(
  store: ProjectStore,
  version: ProjectVersion,
  spec: ProjectSpec & { readonly requestID: string },
  planned?: Project,
): Promise<Project> {
  const whole = { ...spec, source: await writeVersion(store, version) };
  return planned === undefined ? writeSpec(store, whole) : replaceSpec(store, whole, planned);
}

/**
 * Returns how far a request has come. `submitted` is the result of {@link writeSpec}. The status of `current` describes
 * that request only if it is `running` or `finished`.
 */
export function releaseProgress(
  submitted: Project,
  current: Project | undefined,
): "pending" | "running" | "finished" | "superseded" {
  const lag = (submitted.metadata.generation ?? 0) - (current?.status?.observedGeneration ?? 0);
  if (current?.metadata.uid !== submitted.metadata.uid || lag < 0) return "superseded";
  if (lag > 0) return "pending";
  return isConditionTrue(current?.status, "Finished") ? "finished" : "running";
}

/** How long a request may wait for a server, and then for the controller. Enough for an election of each. */
export const ACCEPT_MS = 90_000;
/** How much longer than its timeout a release may leave its status unchanged. A health check can extend the timeout. */
const STALLED_MS = 600_000;

/** Returns how long `current` may stay unchanged before a client assumes that no controller runs. */
export function maxSilenceMs(submitted: Project, current: Project | undefined): number {
  if (releaseProgress(submitted, current) === "pending") return ACCEPT_MS;
  return (submitted.spec.timeoutSeconds ?? 0) * 1000 + STALLED_MS;
}

/** How a request has ended. */
export interface Outcome {
  readonly type: "Succeeded" | "Failed" | "RolledBack" | "Superseded";
  readonly message: string;
  /** The revision that has the version of the request. */
  readonly revision?: number | undefined;
  readonly problems: readonly ProjectProblem[];
}

/** Returns the outcome of the present spec, or undefined until its release has ended. */
export function releaseOutcome(project: Project): Outcome | undefined {
  if (releaseProgress(project, project) !== "finished") return undefined;
  const { phase, message = "", problems = [], revisions = [] } = project.status!;
  if (phase === "Removed") return { type: "Succeeded", message, problems };
  // An automatic rollback adds an entry to the same generation, and a repeated version adds none.
  const { revision } =
    revisions.findLast(
      ({ generation, cause }) =>
        generation !== project.metadata.generation || cause === (project.spec.cause ?? "apply"),
    ) ?? {};
  return { type: phase === "Succeeded" || phase === "RolledBack" ? phase : "Failed", message, revision, problems };
}

/** Returns the outcome of a request whose spec `later` has replaced. */
export function supersededBy({ metadata, spec }: Pick<Project, "metadata" | "spec">): Outcome {
  const { author = "another user", cause = "change" } = spec;
  const message = `a later request for ${metadata.name} has superseded this one: ${cause} by ${author}`;
  return { type: "Superseded", message, problems: [] };
}

/** The bounds of an outcome that is stored. */
const KEPT_PROBLEMS = 3;
const KEPT_LENGTH = 500;

export function abridged({ message, problems, ...rest }: Outcome): Outcome {
  const cut = (text: string): string => shorten(text, KEPT_LENGTH).toWellFormed();
  const kept = problems.slice(0, KEPT_PROBLEMS).map((one) => ({ ...one, message: cut(one.message) }));
  return { ...rest, message: cut(message), problems: kept };
}
