/** Goal: `tri trace` follows a real rollout through all its stages, and fails if none finishes. */
import { beforeAll, expect, it } from "vitest";
import { type Any, ensureCluster, getJson, tri, triOk } from "../cluster.ts";

beforeAll(() => ensureCluster());

it("shows the stages of each new pod", async () => {
  const { replicas } = (await getJson("deployment", "hello")).spec;
  const table = await triOk("trace", "deploy/hello", "--restart");
  expect(table.match(/^ {2}hello-\S+ on node/gm)).toHaveLength(replicas);
  for (const stage of ["controllers", "binding", "start", "probes", "endpoints"])
    expect(table).toContain(`    ${stage} `);
});

it("exports one tree of spans", async () => {
  const request = JSON.parse(await triOk("trace", "deploy/hello", "--restart", "-o", "otlp"));
  const [root, ...spans] = request.resourceSpans[0].scopeSpans[0].spans as Any[];
  expect(root).toMatchObject({ name: "deployment.apps/hello", traceId: expect.stringMatching(/^[0-9a-f]{32}$/) });
  const ids = [root, ...spans].map(({ spanId }) => spanId);
  expect(spans.filter(({ parentSpanId }) => !ids.includes(parentSpanId))).toEqual([]);
  expect(spans.map(({ name }) => name)).toContain("probes");
});

it("fails if nothing changes", async () => {
  const { code, stderr } = await tri(["trace", "deploy/hello", "--timeout", "3s"]);
  expect(stderr).toContain("it has not changed");
  expect(code).toBe(1);
});
