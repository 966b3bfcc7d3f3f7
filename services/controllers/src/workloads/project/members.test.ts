/** Goal: each write of a member has its preconditions, and each failure its result. Method: record the requests. */
import { type KubeObject, RESTARTED_AT } from "@trireme/api";
import { type ErrorCode, TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { STOPPED } from "@trireme/contracts";
import { WATCH_MANAGER } from "@trireme/release";
import { expect, it } from "vitest";
import { member, pod, workload } from "../../../testing/project-fixture.ts";
import { Members } from "./members.ts";

type Sent = Readonly<{ body?: object; type?: string; fieldManager?: string }>;

/** Returns the members `live`. An apply results in its body, unless it fails with `error`. */
function membersOf(live: KubeObject[], error?: ErrorCode, response = { status: 200, body: "{}" }) {
  const sent: (object | string)[] = [];
  const life = new AbortController();
  const resource = ({ kind }: KubeObject) => ({
    get: async (name: string) => live.find(({ metadata }) => metadata.name === name),
    list: async () => ({ items: live.filter((one) => one.kind === kind) }),
    delete: async (_: string, options: object) => sent.push(options),
    async patch(_: string, { body, fieldManager, type }: Sent) {
      if (error) throw new TriremeError(error, "x".repeat(3000));
      sent.push({ fieldManager, body });
      const written = type === "apply" ? { ...live[0]!, ...body } : live[0]!;
      return withMetadata(written, { resourceVersion: "8" });
    },
  });
  const raw = async (_: string, path: string) => {
    sent.push(path);
    return { ...response, body: Buffer.from(response.body) };
  };
  return { members: new Members({ resource, raw } as unknown as ApiClient, "shop", life.signal), sent, life };
}

const web = workload("web");
const withMetadata = (object: KubeObject, metadata: object) => ({
  ...object,
  metadata: { ...object.metadata, ...metadata },
});

it.each<[string, KubeObject, ErrorCode | undefined, string[]]>([
  ["the same object", web, undefined, ["unchanged", "unchanged"]],
  ["another strategy", workload("web", {}, { strategy: { type: "Recreate" } }), undefined, ["unchanged", "unchanged"]],
  ["another template", workload("web", { hostname: "a" }), undefined, ["changed", "unchanged"]],
  ["a rejection", web, "Forbidden", ["rejected"]],
  ["an outage", web, "ServiceUnavailable", ["unavailable"]],
])("the results of an apply that begins with %s", async (_, object, error, results) => {
  const attempts = await membersOf([web], error).members.apply([object, web]);
  expect(attempts.map(({ result }) => result)).toEqual(results);
  expect(attempts[0]!.message?.length).toBe(error && 2000);
});

it("sends nothing once it is no longer the leader, or its project is gone", async () => {
  await expect(membersOf([web], "Fenced").members.apply([web])).rejects.toMatchObject({ code: "Fenced" });
  const { life, members, sent } = membersOf([web]);
  life.abort();
  for (const write of [members.apply([web]), members.delete(web), members.abandon(pod("web")), members.pins()])
    await expect(write).rejects.toThrow("aborted");
  expect(sent).toEqual([]);
});

it("applies with the version that it has read, and keeps the replicas of an autoscaled service first", async () => {
  const { members, sent } = membersOf([withMetadata(workload("web", {}, { replicas: 5 }), { resourceVersion: "7" })]);
  await members.apply([workload("web", {}, { replicas: undefined })]);
  expect(sent).toMatchObject([
    { fieldManager: "tri-autoscale", body: { metadata: { resourceVersion: "7" }, spec: { replicas: 5 } } },
    { body: { metadata: { resourceVersion: "8" }, spec: { replicas: undefined } } },
  ]);
});

it("removes the fields of `tri watch`", async () => {
  const fieldManager = `${WATCH_MANAGER}web`;
  const watched = withMetadata(web, { managedFields: [{ manager: fieldManager }] });
  const { members, sent } = membersOf([watched]);
  await members.apply([watched]);
  expect(sent.slice(1)).toEqual([
    { fieldManager, body: { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" } } },
  ]);
});

it.each([
  ["now", "now"],
  ["", null],
])("gives only the named workload the time of restart %j, and starts it", async (time, value) => {
  const stopped = withMetadata(workload("web", {}, { replicas: 0 }), { annotations: { [STOPPED]: "2" } });
  const { members, sent } = membersOf([stopped, workload("db")]);
  expect(await members.restart(new Map([["web", time]]))).toHaveLength(1);
  expect(sent).toMatchObject([
    { body: { spec: { template: { metadata: { annotations: { [RESTARTED_AT]: value } } } } } },
    { body: { spec: { replicas: 2 } } },
  ]);
});

it("deletes by uid, a workload after its pods, and an abandoned pod at once", async () => {
  const { members, sent } = membersOf([]);
  for (const object of [web, member("Service", "web"), pod("web")])
    await members.delete({ apiVersion: "v1", ...object });
  await members.abandon(pod("web"));
  expect(sent).toEqual([
    { preconditions: { uid: "Deployment/web" }, propagationPolicy: "Foreground" },
    { preconditions: { uid: "Service/web" }, propagationPolicy: "Background" },
    { preconditions: { uid: "Pod/web" }, propagationPolicy: "Background" },
    { preconditions: { uid: "Pod/web" }, gracePeriodSeconds: 0 },
  ]);
});

it("removes an unused image and marks the others, and takes no error page for a result", async () => {
  const { members, sent } = membersOf([]);
  for (const to of ["unused", "spare", "held"] as const) await members.changePin({ name: "a", to });
  const queries = ["remove?name=a", "mark?name=a&spare=true", "mark?name=a&spare=false"];
  expect(sent).toEqual(queries.map((query) => expect.stringContaining(`/${query}&namespace=shop`)));
  const failing = membersOf([], undefined, { status: 400, body: "no" }).members;
  await expect(failing.pins()).rejects.toMatchObject({ code: "BadRequest" });
  expect([await members.read("/log"), await failing.read("/log")]).toEqual(["{}", undefined]);
});
