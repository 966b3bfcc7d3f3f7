/** Goal: each step gets the facts that it decides on. Method: observe a stored Project with scripted members. */
import type { KubeObject, Project, ProjectRevision, ProjectSpec, Secret } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { GRADE, type Probe } from "@trireme/health";
import { type ProjectStore, WEB_CODEC, writeVersion } from "@trireme/release";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import {
  type Change,
  SERVICE,
  entry,
  live,
  member,
  pod,
  releasing,
  version,
  workload,
} from "../../../testing/project-fixture.ts";
import type { Members } from "./members.ts";
import { Observer } from "./observer.ts";

const inShop = (object: KubeObject) => ({
  apiVersion: "v1",
  ...object,
  metadata: { ...object.metadata, namespace: "shop" },
});
const objectsOf = (hostname: string): KubeObject[] => [inShop(workload("web", { hostname })), inShop(SERVICE)];

function claimOf(storageClassName: string): KubeObject {
  const annotations = { [VOLUME_ANNOTATIONS.source]: "volume:data" };
  return member("PersistentVolumeClaim", "data", { annotations }, { spec: { storageClassName } });
}

interface Situation {
  /** That of revision 2, which runs. Revision 1 is good. */
  readonly outcome?: ProjectRevision["outcome"];
  readonly release?: Change;
  /** A new spec, which requests revision 2 unless it has objects. */
  readonly spec?: ProjectSpec;
  /** The grades of the responses of the site. The last one repeats. */
  readonly grades?: number[];
  readonly members?: object;
  readonly isFull?: boolean;
  /** The storage classes of a volume in the two revisions. */
  readonly classes?: [string, string];
}

async function observing({ classes, grades = [GRADE.answer], isFull, members, outcome, release, spec }: Situation) {
  const stored: Secret[] = [];
  const secrets = { list: async () => ({ items: stored }), create: async (one: Secret) => stored.push(one) };
  const store = {
    ...WEB_CODEC,
    name: "shop",
    secrets,
    projects: { get: async () => project },
  } as unknown as ProjectStore;
  const claims = (classes ?? []).map((storageClassName) => inShop(claimOf(storageClassName)));
  const first = await writeVersion(store, version(...objectsOf("a"), ...claims.slice(0, 1)));
  const source = await writeVersion(store, version(...objectsOf("b"), ...claims.slice(1)));
  if (isFull) secrets.create = () => Promise.reject(new TriremeError("Forbidden", "exceeded quota"));
  const { metadata, status } = releasing([], { step: "Done", source, ...release }).project;
  const revisions = [
    { ...entry(1, "good"), ...first },
    { ...entry(2), ...source, ...(outcome && { outcome }) },
  ];
  const project: Project = {
    metadata: { ...metadata, generation: spec ? 3 : 2 },
    spec: { ...(!spec?.objects && { source }), ...spec },
    status: { ...status, phase: "Failed", revisions },
  };
  const present = live(objectsOf("b"), pod("web"));
  let requests = 0;
  const scripted = {
    list: async () => present.members,
    live: async () => present,
    pods: async () => present.pods,
    pins: async () => [],
    apply: async (objects: KubeObject[]) => objects.map((object) => ({ object, before: object, result: "unchanged" })),
    visit: async (probes: Probe[]) => probes.map((one) => ({ ...one, grade: grades[requests++] ?? grades.at(-1) })),
    ...members,
  };
  const { clock, context } = new FakeCluster();
  const observer = new Observer(store, scripted as unknown as Members, context);
  return { clock, observer, source, observe: async () => (await observer.observe(undefined)).observation };
}

const NEW: ProjectSpec = { objects: objectsOf("c").map((one) => ({ ...one })) };
const APPLIED: Change = { stamps: { "Deployment/web": "" } };

it.each<[string, Situation, number]>([
  ["was interrupted, and answers", {}, 2],
  ["has failed after its apply, and answers", { outcome: "failed", release: APPLIED }, 2],
  ["has failed before its apply", { outcome: "failed" }, 1],
  ["is still being released", { release: { step: "Verify" } }, 1],
  ["responds with an error", { grades: [GRADE.error] }, 1],
  ["differs from the members", { members: { apply: async () => [{ result: "changed" }] } }, 1],
])("the good revision for a new spec, if the latest one %s", async (_, situation, revision) => {
  const { observe } = await observing({ ...situation, spec: NEW });
  const history = [{}, revision === 2 ? { outcome: "good" } : expect.not.objectContaining({ outcome: "good" })];
  expect(await observe()).toMatchObject({ type: "Accept", good: { revision }, history, failsRequests: false });
});

it.each<[string, Situation, number[]]>([
  ["a new version", { spec: NEW }, [GRADE.answer]],
  [
    "a site that responds only to a second request",
    { spec: NEW, grades: [GRADE.silent, GRADE.refusal] },
    [GRADE.refusal],
  ],
  ["a site that fails once", { spec: NEW, grades: [GRADE.error, GRADE.answer] }, []],
  ["the restart of a good version", { spec: { restartServices: ["web"] } }, [GRADE.answer]],
  ["the repetition of a good version", { spec: {} }, []],
])("the sites that count as working before %s", async (_, situation, grades) => {
  const { observe } = await observing({ outcome: "good", ...situation });
  expect(await observe()).toMatchObject({ working: grades.map((grade) => ({ service: "web", grade })) });
});

it("stores only a version that it does not have, and takes no other version for a rollback", async () => {
  const { observe, source } = await observing({ spec: { rollbackTo: 1 }, isFull: true });
  expect(await observe()).toMatchObject({ type: "Accept", source, rollbackTo: undefined });
  const refused = await observing({ spec: NEW, isFull: true });
  expect(await refused.observe()).toMatchObject({ type: "Unreadable", reason: "exceeded quota" });
});

it("accepts a spec without the list of images, but not after it has lost the lease", async () => {
  const after = async (code: "Fenced" | "ServiceUnavailable") =>
    (await observing({ spec: NEW, members: { pins: () => Promise.reject(new TriremeError(code, code)) } })).observe();
  expect((await after("ServiceUnavailable")).type).toBe("Accept");
  await expect(after("Fenced")).rejects.toThrow("Fenced");
});

it("proves a failed release that stays at most every 15 s", async () => {
  const { clock, observe } = await observing({ outcome: "failed", release: APPLIED });
  const proofs = [];
  for (const ms of [0, 14_999, 1]) {
    clock.advance(ms);
    proofs.push(await observe());
  }
  const proven = { recovering: { proven: [{ revision: 1 }, { revision: 2 }] }, overdue: undefined };
  expect(proofs).toMatchObject([proven, { recovering: { proven: undefined } }, proven]);
});

it.each<[string, Situation, object]>([
  ["responds with an error", { grades: [GRADE.error] }, { recovering: { proven: undefined } }],
  [
    "has a pod that is not ready",
    { members: { live: async () => live(objectsOf("b"), pod("web", {})) } },
    { recovering: { proven: undefined } },
  ],
  [
    "awaits a deletion",
    { release: { obsolete: ["uid"] } },
    { recovering: undefined, overdue: { members: objectsOf("b") } },
  ],
])("observes a failed release that %s", async (_, situation, expected) => {
  const { observe } = await observing({ outcome: "failed", release: APPLIED, ...situation });
  expect(await observe()).toMatchObject(expected);
});

it("measures a step from its first observation", async () => {
  const { clock, observer } = await observing({ release: { step: "Clear" } });
  clock.advance(500);
  const { memory } = await observer.observe(undefined);
  clock.advance(1000);
  const later = [await observer.observe(memory), await observer.observe({ ...memory, key: "another step" })];
  expect(later).toMatchObject([1000, 0].map((stepMs) => ({ observation: { type: "Clear", stepMs } })));
});

it("requests one backup for all attempts of a release", async () => {
  const { observe } = await observing({ release: { step: "Backup" } });
  const request = { metadata: { uid: "uid-1" }, spec: { cause: "Release" } };
  expect([await observe(), await observe()]).toMatchObject([{ type: "Backup", request }, { request }]);
});

it("returns from a failed release with the storage class to which a volume has moved", async () => {
  const { observe } = await observing({ release: { step: "Return" }, classes: ["local", "shared"] });
  const objects = [{}, {}, { spec: { storageClassName: "shared" } }];
  expect(await observe()).toMatchObject({ type: "Return", target: { revision: 1, version: { objects } } });
});
