/** Goal: an alert names the last change, and advises a rollback only if that change is a release. */
import { type KubeObject, type PersistentVolume, type Pod, type Project, RESTARTED_AT } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { START, World, at, deployment, pod, project, route } from "../../testing/world.ts";
import type { HealthFacts } from "../facts.ts";
import { releaseKeyOf } from "../probation.ts";
import { verdictOf } from "../verdict.ts";

type Facts = Partial<HealthFacts>;

const entry = (revision: number, seconds: number) => {
  const commit = { commit: `${revision}`.repeat(40), commitSubject: `Version ${revision}` };
  const ids = { revision, generation: revision, digest: `${revision}` };
  return { ...ids, ...commit, time: at(seconds), durationSeconds: 20, outcome: "good" };
};
const FIRST = entry(1, -9000);
const SECOND = entry(2, 100);
const RELEASED = project("Succeeded", { revisions: [FIRST, SECOND] });
const ROLLBACK = "tri rollback blog --to-revision 1";

function visitors(errors: number): Facts {
  return { routes: [{ ...route([200]), recent: { requests: 30, errors, failingPaths: [] } }] };
}

const newPod = (seconds: number): Facts => ({ pods: [pod("web", "node2", {}, seconds), pod("db", "node1")] });

function restart(seconds: number): Facts {
  const web = deployment("web", 1, "db") as KubeObject & { spec: { template: Pod } };
  web.spec.template.metadata.annotations![RESTARTED_AT] = at(seconds);
  return { workloads: [web, deployment("db")], ...newPod(seconds + 1) };
}

/** A restart that is requested as a release, in a folder whose commit is newer than that of the revision. */
function requested(seconds: number, folders = [{ path: "/blog/extensions" }]): Facts {
  const released = { type: "Released", status: "True", observedGeneration: 1, lastTransitionTime: at(seconds + 10) };
  const status = { ...RELEASED.status, folders, conditions: [...RELEASED.status!.conditions!, released] };
  const spec = { restartServices: ["web"], commit: "abcdef01", commitSubject: "Add a hook" };
  return { ...restart(seconds), project: { ...RELEASED, spec, status } as Project };
}

function replaced(seconds: number, source: string): Facts {
  const operation = { phase: "Done", source, since: START + 1000 * seconds };
  const volume = {
    metadata: {},
    spec: { claimRef: { name: "data", namespace: "blog" } },
    status: { data: { operation } },
  };
  return { volumes: [volume as unknown as PersistentVolume] };
}

/** Returns a site whose second release has served well until `seconds`. */
function servedUntil(seconds: number): World {
  const world = new World().run(120, { project: project("Succeeded", { revisions: [FIRST] }), ...visitors(0) });
  return world.run(seconds - 120, { project: RELEASED, ...newPod(105) });
}

const problemsOf = ({ report }: World) => verdictOf([report]).problems;

describe.each<[string, Facts, string]>([
  ["tri restart", requested(290), 'the restart of web.*; its commit is "Add a hook \\(abcdef0\\)"$'],
  ["tri restart without a mounted folder", requested(290, []), "the restart of web[^;]*$"],
  ["rollout restart", restart(290), "the restart of web[^;]*$"],
  ["a restore", { ...replaced(290, "snapshot"), ...newPod(295) }, "the restore of data[^;]*$"],
  ["tri start after a restore", { ...replaced(270, "snapshot"), ...newPod(290) }, "the start of new pods of web[^;]*$"],
  ["tri start or an edit by hand", newPod(290), "the start of new pods of web[^;]*$"],
])("%s is blamed in place of the release before it", (_, change, words) => {
  const blamed = [{ reason: expect.stringMatching(`after ${words}`), fix: expect.stringMatching(/^tri logs /) }];

  it("if the site fails its check", () => {
    expect(problemsOf(servedUntil(300).run(20, { ...change, routes: [route([500])] }))).toMatchObject(blamed);
  });

  it("if more requests fail, so that no release is rolled back", () => {
    const world = servedUntil(300).run(60, { ...change, ...visitors(3) });
    expect(problemsOf(world)).toMatchObject(blamed);
    expect(world.report.probation?.release).not.toBe(releaseKeyOf(RELEASED));
    const { report } = world;
    expect(world.changeLeader().run(60).report).toEqual(report);
    expect(problemsOf(world.run(120, visitors(0)))).toEqual([]);
    expect(world.begun).toHaveLength(1);
  });
});

it.each<[string, Facts]>([
  ["a restart within it", restart(100)],
  ["more replicas", { pods: [...newPod(105).pods!, pod("web", "node1", {}, 290)] }],
  ["the move of a volume", replaced(290, "move")],
])("a release is still blamed after %s", (_, change) => {
  const world = servedUntil(300).run(60, { ...change, ...visitors(3) });
  expect(problemsOf(world)).toMatchObject([{ fix: ROLLBACK }]);
  expect(world.report.probation?.release).toBe(releaseKeyOf(RELEASED));
});

it.each<[string, Facts]>([
  ["fails its check", { routes: [route([500])] }],
  ["fails requests", visitors(3)],
])("a release that %s keeps its rollback after a restart has not helped", (_, failure) => {
  const world = servedUntil(300).run(60, failure);
  world.run(10, { project: project("Verifying", { revisions: [FIRST, SECOND] }) });
  expect(problemsOf(world.run(60, requested(360)))).toMatchObject([{ fix: ROLLBACK }]);
});

it("a second restart does not move the blame back to the release", () => {
  const world = servedUntil(300).run(60, { ...restart(290), routes: [route([500])] });
  expect(problemsOf(world.run(60, restart(360)))).toMatchObject([{ fix: expect.stringMatching(/^tri logs /) }]);
});

it("a restart is judged long after the release, and a later release does not inherit its errors", () => {
  const world = servedUntil(3000).run(60, { ...restart(3000), ...visitors(3) });
  const blamed = [{ summary: "blog began to fail requests", fix: `tri logs --since ${at(3000)} -p blog` }];
  expect(problemsOf(world)).toMatchObject(blamed);
  const later = project("Succeeded", { revisions: [FIRST, SECOND, entry(3, 3060)] });
  expect(problemsOf(world.run(120, { project: later }))).toMatchObject(blamed);
});
