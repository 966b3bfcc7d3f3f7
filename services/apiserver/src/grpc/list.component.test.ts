/** Goal: List keeps the promises of manifest.proto. Method: a client with default options, which accepts 4 MiB. */
import { status } from "@grpc/grpc-js";
import { CONFIGMAPS, CONTROLLERREVISIONS, NAMESPACES } from "@trireme/api";
import type { ListResponse } from "@trireme/proto/trireme/api/v1/manifest";
import { createMemoryStore } from "@trireme/store-client";
import { afterAll, beforeAll, expect, it } from "vitest";
import { GrpcFixture, type RequestOf, ref } from "../../testing/grpc-fixture.ts";
import { type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

const store = createMemoryStore();
let server: ServerFixture;
let grpc: GrpcFixture;
beforeAll(async () => {
  server = await startServer(undefined, store);
  grpc = new GrpcFixture(server);
  for (const name of ["small", "large", "huge"]) await grpc.put(ref(NAMESPACES, name), {});
  for (const name of ["a", "b", "c"]) await label(name, "small");
  await label("d", "default");
});
afterAll(async () => {
  grpc.client.close();
  await server.stop();
});

const label = (name: string, namespace: string) =>
  grpc.put(ref(CONFIGMAPS, name, namespace), { metadata: { labels: { letter: name } } });

const SMALL = { resource: CONFIGMAPS, namespace: "small", labelSelector: "letter" };

function namesIn({ json, objects }: ListResponse): string[] {
  return [...json.map((bytes) => JSON.parse(bytes.toString())), ...objects].map(({ metadata }) => metadata.name);
}

/** Returns the names on each page. `between` runs after each page. */
async function pagesOf(request: RequestOf<"list">, between?: () => Promise<unknown>): Promise<string[][]> {
  const pages: ListResponse[] = [];
  do {
    pages.push(await grpc.call("list", { ...request, continueToken: pages.at(-1)?.continueToken ?? "" }));
    await between?.();
  } while (pages.at(-1)!.continueToken !== "");
  expect(new Set(pages.map((page) => page.resourceVersion)).size).toBe(1);
  return pages.map(namesIn);
}

it("selects by namespace, labels and fields", async () => {
  expect(await pagesOf(SMALL)).toEqual([["a", "b", "c"]]);
  expect(await pagesOf({ ...SMALL, namespace: "" })).toEqual([["d", "a", "b", "c"]]);
  expect(await pagesOf({ ...SMALL, labelSelector: "letter=b" })).toEqual([["b"]]);
  expect(await pagesOf({ ...SMALL, fieldSelector: "metadata.name=c" })).toEqual([["c"]]);
  expect(await pagesOf({ ...SMALL, labelSelector: "letter=z" })).toEqual([[]]);
});

it("keeps a limit, and continues a request that has a resourceVersion", async () => {
  const { resourceVersion } = await grpc.call("list", SMALL);
  expect(await pagesOf({ ...SMALL, limit: 2n, resourceVersion })).toEqual([["a", "b"], ["c"]]);
  await expect(pagesOf({ ...SMALL, limit: -1n })).rejects.toMatchObject({ code: status.INVALID_ARGUMENT });
});

it("fills pages by the size of their encoding, and shows all of them at one version", async () => {
  const put = (name: string, data: object) => grpc.put(ref(CONTROLLERREVISIONS, name, "large"), { revision: 1, data });
  for (const name of ["a", "b", "c"]) await put(name, { text: "x".repeat(1_250_000) });
  // 100 kB as JSON, and 550 kB as a Struct.
  await put("d", { numbers: Array.from({ length: 50_000 }, () => 0) });
  await put("e", { text: "x".repeat(1_000_000) });
  const request = { resource: CONTROLLERREVISIONS, namespace: "large" };
  expect(await pagesOf({ ...request, readable: true })).toEqual([
    ["a", "b", "c"],
    ["d", "e"],
  ]);
  expect(await pagesOf({ ...request, limit: 100n }, () => put("f", {}))).toEqual([["a", "b", "c", "d"], ["e"]]);
});

it("sends an object that exceeds a page in a page of its own", async () => {
  await label("a", "huge");
  // JSON has six bytes for each control character. The result is between a page and 4 MiB.
  const body = { metadata: { name: "b" }, data: { text: "" } };
  const headers = { "content-type": "application/yaml" };
  const yaml = Buffer.from(JSON.stringify(body).replace('""', `"${"\\a".repeat(680_000)}"`));
  const path = "/api/v1/namespaces/huge/configmaps";
  expect((await sendTo(server.dir, server.ports.rest, path, { method: "POST", body: yaml, headers })).status).toBe(201);
  await label("c", "huge");
  const fieldSelector = "metadata.name!=kube-root-ca.crt";
  expect(await pagesOf({ resource: CONFIGMAPS, namespace: "huge", fieldSelector })).toEqual([["a"], ["b"], ["c"]]);
});

it("fails with Expired if the version of the first page was compacted", async () => {
  const compact = async () => store.compact(Number((await label("later", "default")).resourceVersion));
  const error = await pagesOf({ ...SMALL, limit: 1n }, compact).catch((thrown) => thrown);
  expect([error.code, ...error.metadata.get("trireme-reason")]).toEqual([status.OUT_OF_RANGE, "Expired"]);
});
