import type { Project, ProjectRevision, ProjectStatus } from "@trireme/api";
import { type ErrorCode, TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { type Write, fakeApi } from "../testing/fake-api.ts";
import { fileOf, running } from "../testing/projects.ts";
import { submitRestart } from "./edit.ts";
import { storeOf } from "./store.ts";
import {
  abridged,
  maxSilenceMs,
  releaseOutcome,
  releaseProgress,
  replaceSpec,
  submitRelease,
  supersededBy,
  writeSpec,
} from "./submit.ts";

const FINISHED = { conditions: [{ type: "Finished", status: "True" }] } as ProjectStatus;

const project = (status: ProjectStatus = {}, metadata = {}): Project => ({
  metadata: { name: "shop", namespace: "shop", uid: "a", generation: 2, ...metadata },
  spec: { timeoutSeconds: 30 },
  status: { observedGeneration: 2, ...status },
});

/** Returns a store whose writes fail with these codes, one after the other. */
function failing(codes: ErrorCode[], current = project()) {
  const { api, writes } = fakeApi({ projects: [current] }, ({ body }) => {
    const code = codes[writes.length - 1];
    if (code) throw new TriremeError(code, "refused");
    return body;
  });
  return { store: storeOf(api, "shop"), writes };
}

it.each<[ErrorCode[], string]>([
  [[], "patch"],
  [["NotFound"], "patch,create"],
  [["NotFound", "AlreadyExists"], "patch,create,patch"],
])("writes a spec after %j with %s", async (codes, verbs) => {
  const { store, writes } = failing(codes);
  await writeSpec(store, { cause: "apply" });
  expect(writes.map(({ verb }) => verb).join()).toBe(verbs);
  expect(writes[0]!.body).toEqual([{ op: "add", path: "/spec", value: { cause: "apply" } }]);
});

it.each<[string, ErrorCode, object, ErrorCode]>([
  ["a later request", "Invalid", { generation: 3 }, "Conflict"],
  ["a new Project", "Invalid", { uid: "b" }, "Conflict"],
  ["an invalid spec", "Invalid", {}, "Invalid"],
  ["a missing right", "Forbidden", { generation: 3 }, "Forbidden"],
])("tells why a planned spec was not written: %s", async (_, cause, metadata, code) => {
  const { store, writes } = failing([cause], project({}, metadata));
  await expect(replaceSpec(store, {}, project())).rejects.toMatchObject({ code });
  expect(writes[0]!.body).toMatchObject([{ op: "test", value: "a" }, { op: "test", value: 2 }, { op: "add" }]);
});

it.each([
  [undefined, 1],
  [project(), 3],
])("stores the version before the spec that names it, with the preconditions of a plan: %#", async (planned, steps) => {
  const { store, writes } = failing([]);
  await submitRelease(store, { name: "shop", objects: [], inactive: [] }, { requestID: "a" }, planned);
  const [secret, { body }] = writes as [Write, { body: object[] }];
  expect([secret.name, body.length]).toEqual([expect.stringMatching(/^tri\.revision\.[\da-f]{16}$/), steps]);
  expect(body.at(-1)).toMatchObject({ value: { requestID: "a", source: { secretName: secret.name } } });
});

it.each<[string, string, ProjectStatus, boolean]>([
  ["web", "good", FINISHED, true],
  ["web", "failed", FINISHED, false],
  ["web", "good", {}, false],
  ["other", "good", FINISHED, false],
])(
  "restarts %s as a release only in a good revision that has ended: %#",
  async (name, outcome, status, isRequested) => {
    const { store, writes } = failing([]);
    const [first] = running(fileOf("web: {image: a}, db: {image: a}")).revisions;
    const revisions = [{ ...first!, outcome, version: { ...first!.version, checksumKey: "key" } }];
    const options = { id: "1", timeoutSeconds: 9, commit: { commit: "abc" } };
    await submitRestart(store, { project: project({ ...status, revisions }), revisions }, [name], options);
    const skipServices = expect.arrayContaining(["web", "db"]);
    const value = {
      cause: "restart",
      origins: [],
      skipServices,
      restartServices: [name],
      timeoutSeconds: 9,
      commit: "abc",
    };
    expect(writes.slice(1)).toMatchObject(isRequested ? [{ body: [{ op: "test" }, { op: "test" }, { value }] }] : []);
  },
);

it.each<[string, Project | undefined, number]>([
  ["pending", project({ ...FINISHED, observedGeneration: 1 }), 90_000],
  ["pending", { metadata: project().metadata, spec: {} }, 90_000],
  ["running", project(), 630_000],
  ["finished", project(FINISHED), 630_000],
  ["superseded", project({ ...FINISHED, observedGeneration: 3 }), 630_000],
  ["superseded", project(FINISHED, { uid: "b" }), 630_000],
  ["superseded", undefined, 630_000],
])("a request is %s, and bounds the silence of its controller: %#", (progress, current, silenceMs) => {
  expect([releaseProgress(project(), current), maxSilenceMs(project(), current)]).toEqual([progress, silenceMs]);
});

const entry = (revision: number, generation: number, cause: string) =>
  ({ revision, generation, cause }) as ProjectRevision;

it.each<[string, ProjectRevision[], string, number | undefined]>([
  ["Succeeded", [entry(1, 1, "apply"), entry(2, 2, "apply")], "Succeeded", 2],
  ["Succeeded", [entry(1, 1, "edit")], "Succeeded", 1],
  ["RolledBack", [entry(2, 2, "apply"), entry(1, 2, "rollback to 1")], "RolledBack", 2],
  ["Removed", [entry(1, 1, "apply")], "Succeeded", undefined],
  ["Recovered", [entry(2, 2, "apply")], "Failed", 2],
  ["Interrupted", [], "Failed", undefined],
])("the outcome of the phase %s names the revision of the request: %#", (phase, revisions, type, revision) => {
  expect(releaseOutcome(project({ ...FINISHED, phase, revisions }))).toEqual({
    type,
    revision,
    message: "",
    problems: [],
  });
  expect(releaseOutcome(project({ phase, revisions }))).toBeUndefined();
});

it("names the request that has superseded another", () => {
  const message = "a later request for shop has superseded this one: edit by ann";
  const later = { ...project(), spec: { cause: "edit", author: "ann" } };
  expect(supersededBy(later)).toEqual({ type: "Superseded", message, problems: [] });
});

it("stores three problems of an outcome, and shortens each message", () => {
  const message = "x".repeat(600);
  const problems = Array.from({ length: 4 }, () => ({ id: "conflict", message }));
  const stored = abridged({ type: "Failed", message, problems });
  expect([stored, ...stored.problems].map((one) => one.message.length)).toEqual([503, 503, 503, 503]);
  expect([stored.type, stored.problems[0]!.id]).toEqual(["Failed", "conflict"]);
});
