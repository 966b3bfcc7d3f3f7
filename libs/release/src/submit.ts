/** The client's half of a release. */
import { PROJECTS, type Project, type ProjectSpec, apiVersionOf, isConditionTrue } from "@trireme/api";
import { ignoring } from "@trireme/base";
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

/** Requests the release of a version. Once this has returned, the release needs no client. Idempotent. */
export async function submitRelease(
  store: ProjectStore,
  version: ProjectVersion,
  spec: ProjectSpec & { readonly requestID: string },
): Promise<Project> {
  return writeSpec(store, { ...spec, source: await writeVersion(store, version) });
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
