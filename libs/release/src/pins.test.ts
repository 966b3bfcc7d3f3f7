import type { KubeObject } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { PULLED, type Pin, type ServiceImage } from "@trireme/compose";
import type { InspectRequest, Inspection } from "@trireme/contracts";
import { expect, it } from "vitest";
import { fakeApi } from "../testing/fake-api.ts";
import { converted, fileOf } from "../testing/projects.ts";
import { type PinOptions, checkRollbackImages, deletePulled, pinImages } from "./pins.ts";

const pinOf = (reference: string) => ({ image: "a", reference, architectures: ["amd64"], config: {} }) as Pin;
const FOUND = { status: "found", image: pinOf("a@1") } as Inspection;

/** Pins the image `a` for services with these policies. */
async function pin(policies: ServiceImage["pull"][], answer: object, options: Partial<PinOptions> = {}) {
  const [image] = converted(fileOf("web: {image: a}")).images;
  const requests: InspectRequest[] = [];
  const inspect = async (request: InspectRequest): Promise<Inspection> => {
    requests.push(request);
    if (answer instanceof Error) throw answer;
    return answer as Inspection;
  };
  const list = { architectures: ["amd64"], images: [] };
  const services = policies.map((pull) => ({ ...image!, pull }));
  const { pins, ...rest } = await pinImages(services, { list, inspect, known: new Map(), ...options });
  return { ...rest, requests, references: [...pins.values()].map(({ reference }) => reference) };
}

it.each<[ServiceImage["pull"][], Partial<PinOptions>, string]>([
  [["missing", "always"], {}, "always"],
  [["missing"], { pull: "always" }, "always"],
  [["never"], { pull: "always" }, "never"],
  [["missing"], { isPlan: true }, "missing"],
  [["missing"], { isBuilt: () => true }, "missing"],
  [["always"], { isPlan: true, isBuilt: () => true }, "never"],
])("inspects an image with the policies %j once: %#", async (policies, options, pull) => {
  expect((await pin(policies, FOUND, options)).requests).toMatchObject([{ image: "a", pull, dryRun: options.isPlan }]);
});

it.each<[string, ServiceImage["pull"], string[], string[]]>([
  ["a", "missing", ["a"], []],
  ["a", "always", [], ["not-ready"]],
  ["a@1", "missing", [], ["not-ready"]],
])("without a node, only a built-in image stays pinned: %s with %s", async (reference, pull, references, ids) => {
  const known = new Map([["a", pinOf(reference)]]);
  const result = await pin([pull], new TriremeError("ServiceUnavailable", "no node"), { known });
  expect([result.references, result.problems.map(({ id }) => id)]).toEqual([references, ids]);
  await expect(pin([pull], new TriremeError("Forbidden", "no role"), { known })).rejects.toThrow("no role");
});

it("reports a missing image once, unless a plan would build it", async () => {
  const missing = { status: "failed", message: "not found" };
  const problem = { id: "image-not-found", message: "the image a of web is not available: not found" };
  expect((await pin(["missing", "missing"], missing)).problems).toEqual([{ ...problem, place: expect.anything() }]);
  expect(await pin(["missing"], missing, { isPlan: true, isBuilt: () => true })).toMatchObject({ problems: [] });
  expect((await pin(["missing"], { ...missing, message: "exec format error" })).problems[0]!.id).toBe(
    "wrong-architecture",
  );
});

it("warns of an image that the nodes cannot copy", async () => {
  expect((await pin(["missing"], FOUND)).warnings).toEqual([]);
  expect((await pin(["missing"], { ...FOUND, notHeld: "why" })).warnings).toEqual([
    expect.stringMatching(/copy a: why$/),
  ]);
});

it("discards the results of `tri pull`", async () => {
  const { api, writes } = fakeApi();
  await deletePulled(api, "shop");
  expect(writes).toEqual([{ verb: "delete", resource: "configmaps", name: PULLED }]);
});

const OLD = "shop.trireme.local/web:1-sha256.111111111111";

/** Checks a rollback that changes the images of `web` and of a task, and keeps that of `db`. */
async function checkRollback(listed: { spare?: boolean } | undefined, result: Inspection | Error, isPlan = false) {
  const workload = (kind: string, image: string): KubeObject =>
    ({ kind, metadata: { name: image }, spec: { template: { spec: { containers: [{ image }] } } } }) as KubeObject;
  const objects = [workload("Deployment", OLD), workload("Deployment", "db"), workload("Job", "task")];
  const pins = { web: pinOf(OLD), db: pinOf("db"), task: pinOf("task") };
  const requests: InspectRequest[] = [];
  const { problems, warnings } = await checkRollbackImages(
    { deployed: { members: [objects[1]!] }, version: { name: "shop", objects, inactive: [], pins } },
    {
      list: { architectures: [], images: listed ? [{ name: OLD, digest: "", ...listed }] : [] },
      async inspect(request) {
        requests.push(request);
        if (result instanceof Error) throw result;
        return result;
      },
      isPlan,
    },
  );
  return { requests, refusals: problems.length, warnings: warnings.length };
}

it("inspects only the images that a rollback starts, and holds a spare one again unless it is a plan", async () => {
  const requestsOf = async (spare: boolean, isPlan: boolean) =>
    (await checkRollback({ spare }, { status: "unchanged" }, isPlan)).requests;
  expect(await requestsOf(true, false)).toEqual([{ image: OLD, pull: "missing", dryRun: false }]);
  expect([await requestsOf(true, true), await requestsOf(false, false)]).toMatchObject([
    [{ dryRun: true }],
    [{ dryRun: true }],
  ]);
});

it("refuses a rollback whose image is gone, and only warns if a held one cannot be checked", async () => {
  const missing = { status: "missing", message: "no other node has it" } as const;
  const down = new TriremeError("ServiceUnavailable", "node2: not ready");
  for (const listed of [undefined, { spare: true }, {}])
    expect(await checkRollback(listed, missing)).toMatchObject({ refusals: 1 });
  expect(await checkRollback({ spare: true }, down)).toMatchObject({ refusals: 1, warnings: 0 });
  expect(await checkRollback({}, down)).toMatchObject({ refusals: 0, warnings: 1 });
});
