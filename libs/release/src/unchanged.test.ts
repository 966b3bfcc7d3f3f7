import type { Api, Deployment, KubeObject, Pod, Project } from "@trireme/api";
import { convert, isApplied, loadProject } from "@trireme/compose";
import { COMPOSE_MANAGER, STOPPED, VERSION_OF } from "@trireme/contracts";
import { expect, it } from "vitest";
import { WATCH_MANAGER, resumePatch } from "./overrides.ts";
import { type Deployed, type Plan, fileRequest } from "./plan.ts";
import { planRelease } from "./planner.ts";
import { storedForm } from "./revisions.ts";
import { serviceState } from "./service-state.ts";
import { changesNothing, isAsReleased } from "./unchanged.ts";

const FILE = "services:\n  web: {image: nginx, restart: always, environment: {MODE: file}}\n";
const NOTHING: Deployed = { project: undefined, revisions: [], members: [], claims: [], warnings: [] };
const NO_PODS = { pods: [] as Pod[], replicaSets: [] };

function requestOf(text: string, deployed: Deployed, commit?: string) {
  const file = { type: "file", bytes: text.length, mode: 0o644, uid: 0, gid: 0 } as const;
  const paths: [string] = ["/shop/compose.yaml"];
  const stat = (path: string) => (paths.includes(path) ? file : undefined);
  const files = { read: () => new TextEncoder().encode(text), list: () => [], stat };
  const whole = convert(loadProject({ paths, environment: new Map(), files }), { target: "trireme" });
  const spec = { cause: "apply", removeOrphans: false, skipServices: [], ...(commit && { commit }) };
  return fileRequest(deployed, whole, { pins: new Map(), report: "", spec });
}

/** Returns the project after a good release of a file, with one replica of `web` available. */
function released(text = FILE) {
  const version = storedForm(requestOf(text, NOTHING).version);
  const members = structuredClone(version.objects) as KubeObject[];
  for (const { metadata } of members) metadata.managedFields = [{ manager: COMPOSE_MANAGER }];
  const web = members.find(({ kind }) => kind === "Deployment") as Deployment;
  web.status = { replicas: 1, updatedReplicas: 1, availableReplicas: 1 };
  const project = {
    metadata: { name: "shop", generation: 1 },
    spec: { cause: "apply" },
    status: {
      phase: "Succeeded",
      observedGeneration: 1,
      conditions: [{ type: "Finished", status: "True" }],
      services: [{ name: "web", ...serviceState(web, NO_PODS) }],
    },
  } as unknown as Project;
  const revision = { revision: 1, secretName: "", digest: "", time: "", cause: "", outcome: "good", version };
  return { ...NOTHING, project, members, revisions: [revision], web, revision };
}

type Released = ReturnType<typeof released>;

/** Plans with a server whose dry run returns the object of the file. Also returns the kinds of the dry runs. */
async function planned(deployed: Released, text = FILE, commit?: string): Promise<Plan & { dryRuns: string[] }> {
  const dryRuns: string[] = [];
  const resource = ({ kind }: { kind: string }) => ({
    get: async (name: string) =>
      kind === "Namespace"
        ? { kind, metadata: { name } }
        : deployed.members.find((one) => one.kind === kind && one.metadata.name === name),
    list: async () => ({ items: [] }),
    patch: async (_: string, { body }: { body: KubeObject }) => {
      if (kind !== "Pod") dryRuns.push(kind);
      return body;
    },
  });
  const plan = await planRelease({ resource } as unknown as Api, requestOf(text, deployed, commit), isApplied);
  return { ...plan, dryRuns };
}

it("needs neither a dry run nor a release for a repeated request", async () => {
  const deployed = released();
  const plan = await planned(deployed);
  expect(plan.dryRuns).toEqual([]);
  expect(changesNothing(plan)).toBe(true);
  expect(isAsReleased(plan, deployed.project, NO_PODS)).toBe(true);
});

const DRIFT: Record<string, (deployed: Released) => unknown> = {
  "an edited field": ({ web }) => (web.spec.template.spec!.containers[0]!.image = "other"),
  "a removed field": ({ web }) => delete web.spec.template.spec!.containers[0]!.env,
  "a deleted object": ({ members, web }) => members.splice(members.indexOf(web), 1),
  "an object that is being deleted": ({ web }) => (web.metadata.deletionTimestamp = "2026-01-01T00:00:00Z"),
  "a stopped service": ({ web }) => (web.metadata.annotations = { ...web.metadata.annotations, [STOPPED]: "1" }),
  "a watched service": ({ web }) => web.metadata.managedFields!.push({ manager: `${WATCH_MANAGER}web` }),
  "an old version of a secret": ({ members }) =>
    members.push({ kind: "Secret", metadata: { name: "key-1", annotations: { [VERSION_OF]: "key" } } }),
  "a failed release": ({ project }) => (project.status!.phase = "Failed"),
  "a revision that has failed": ({ revision }) => (revision.outcome = "failed"),
  "a pending request": ({ project }) => (project.metadata.generation = 2),
  "a rollback": ({ project }) => (project.spec.cause = "rollback to 1"),
};

it.each(Object.keys(DRIFT))("needs a release after %s", async (name) => {
  const deployed = released();
  DRIFT[name]!(deployed);
  expect(changesNothing(await planned(deployed))).toBe(false);
});

it("needs a release for another file or commit", async () => {
  expect(changesNothing(await planned(released(), FILE.replace("file", "other")))).toBe(false);
  expect(changesNothing(await planned(released(), FILE, "c0ffee"))).toBe(false);
});

it("needs a release if a service is not ready, or if another request has arrived since the plan", async () => {
  const deployed = released();
  const plan = await planned(deployed);
  const later = { ...deployed.project, metadata: { name: "shop", generation: 2 } };
  expect(isAsReleased(plan, later, NO_PODS)).toBe(false);
  deployed.web.status!.availableReplicas = 0;
  expect(isAsReleased(plan, deployed.project, NO_PODS)).toBe(false);
});

it.each([
  [0, undefined, 1],
  [0, "0", 1],
  [0, "3", 3],
  [3, undefined, undefined],
])("resumes a service with autoscale that has %d replicas, and %s before a stop", async (replicas, saved, resumed) => {
  const text = FILE.replace("restart:", "x-trireme: {autoscale: {max: 5}}, restart:");
  const deployed = released(text);
  const { web } = deployed;
  const applied = structuredClone(web);
  web.spec.replicas = replicas;
  if (saved !== undefined) web.metadata.annotations = { ...web.metadata.annotations, [STOPPED]: saved };
  expect((resumePatch(web, applied) as Deployment | undefined)?.spec.replicas).toBe(resumed);
  expect(changesNothing(await planned(deployed, text))).toBe(resumed === undefined);
});

it("leaves the Deployment of a manifest at zero replicas", () => {
  const applied = { kind: "Deployment", metadata: { name: "web" }, spec: { template: {} } };
  expect(resumePatch({ ...applied, spec: { ...applied.spec, replicas: 0 } } as KubeObject, applied)).toBeUndefined();
});
