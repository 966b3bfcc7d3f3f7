/** The client's half of a release. */
import { PROJECTS, type Project, type ProjectSpec, apiVersionOf, isConditionTrue } from "@trireme/api";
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
async function replaceSpec({ name, projects }: ProjectStore, spec: ProjectSpec, planned: Project): Promise<Project> {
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
