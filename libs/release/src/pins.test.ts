import { TriremeError } from "@trireme/base";
import { PULLED, type Pin, type ServiceImage } from "@trireme/compose";
import type { InspectRequest, Inspection } from "@trireme/contracts";
import { expect, it } from "vitest";
import { fakeApi } from "../testing/fake-api.ts";
import { converted, fileOf } from "../testing/projects.ts";
import { type PinOptions, deletePulled, pinImages } from "./pins.ts";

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
