/** Goal: the calls for one object keep the promises of manifest.proto. Method: a server without controllers or nodes. */
import type { Readable } from "node:stream";
import { type ClientDuplexStream, type ServiceError, status } from "@grpc/grpc-js";
import * as api from "@trireme/api";
import { type Clock, TriremeError, systemClock } from "@trireme/base";
import { RetryInfo } from "@trireme/proto/google/rpc/error_details";
import { Status } from "@trireme/proto/google/rpc/status";
import { LogsRequest, PatchType, PropagationPolicy } from "@trireme/proto/trireme/api/v1/manifest";
import { createMemoryStore } from "@trireme/store-client";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { GrpcFixture, type RequestOf, ref } from "../../testing/grpc-fixture.ts";
import { type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";
import { toGrpcError } from "./errors.ts";

const { CONFIGMAPS, DEPLOYMENTS, NODES, PODS, SERVICES } = api;

/** While set, the store does not answer reads. */
let stall: PromiseWithResolvers<void> | undefined;
let server: ServerFixture;
let grpc: GrpcFixture;
beforeAll(async () => {
  const store = createMemoryStore();
  const readRevision = store.readRevision.bind(store);
  store.readRevision = async () => (await stall?.promise) ?? readRevision();
  // During a stall, 60 s pass at once.
  const after: Clock["after"] = (ms, run) => systemClock.after(stall !== undefined && ms === 60_000 ? 1 : ms, run);
  server = await startServer(undefined, store, { ...systemClock, after });
  grpc = new GrpcFixture(server);
  await grpc.put(MAP, { data: { a: "1" } });
  await grpc.put(WEB, deployment);
});
afterAll(async () => {
  grpc.client.close();
  await server.stop();
});

const MAP = ref(CONFIGMAPS, "map");
const WEB = ref(DEPLOYMENTS, "web");
const spec = { containers: [{ name: "c", image: "x:1" }] };
const labels = { app: "web" };
const deployment = {
  spec: { replicas: 2, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
};

const parse = ({ json }: { json: Buffer }) => JSON.parse(json.toString());
const read = async (object: RequestOf<"get">["object"]) => parse(await grpc.call("get", { object }));
const bytesOf = (body: unknown): Buffer => Buffer.from(typeof body === "string" ? body : JSON.stringify(body));

/** Returns the gRPC code and the message of a call, or "OK". */
const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "OK",
    ({ code, details }: ServiceError) => `${status[code]} ${details}`,
  );

describe("all calls", () => {
  it.each([
    ["object.name", { ...MAP, name: "" }],
    ["object.namespace", { ...MAP, namespace: "" }],
    ["resource.resource", { ...MAP, resource: undefined }],
    ["resource.version", { ...MAP, resource: { resource: "configmaps" } }],
  ])("require %s", async (field, object) => {
    for (const method of ["get", "patch", "delete", "scale", "why"] as const) {
      expect(await outcomeOf(grpc.call(method, { object }))).toBe(`INVALID_ARGUMENT ${field}: Required value`);
    }
  });

  it("ignore the namespace of a resource that has none", async () => {
    expect((await read(ref(api.NAMESPACES, "default", "other"))).metadata.name).toBe("default");
  });

  it("reject resources that are not stored", async () => {
    for (const resource of [...api.COMPUTED_RESOURCES, ...api.REVIEW_RESOURCES]) {
      expect(await outcomeOf(grpc.call("list", { resource })), resource.resource).toMatch(/^UNIMPLEMENTED/);
    }
  });

  it("have the JSON and the admission of the REST API", async () => {
    const path = "/apis/apps/v1/namespaces/default/deployments/web";
    expect(await read(WEB)).toEqual((await sendTo(server.dir, server.ports.rest, path)).json);
    const unknownClass = grpc.put(ref(PODS, "classless"), { spec: { ...spec, priorityClassName: "none" } });
    expect(await outcomeOf(unknownClass)).toMatch(/^PERMISSION_DENIED .*PriorityClass/);
  });

  it("return a Struct instead of JSON if they are readable", async () => {
    const request = { object: MAP, readable: true, dryRun: true };
    const expected = await read(MAP);
    for (const { json, object } of [
      await grpc.call("get", request),
      await grpc.call("patch", { ...request, type: PatchType.MERGE, patch: bytesOf({}) }),
      await grpc.call("delete", request),
    ]) {
      expect([json.length, object!["kind"], object!["data"]]).toEqual([0, "ConfigMap", expected.data]);
    }
  });

  it("impersonate groups and a uid", async () => {
    const amy = { "impersonate-user": "amy", "impersonate-uid": "1" };
    expect(await outcomeOf(grpc.call("delete", { object: MAP }, amy))).toMatch(/^PERMISSION_DENIED/);
    const uidAlone = grpc.call("get", { object: MAP }, { "impersonate-uid": "1" });
    expect(await outcomeOf(uidAlone)).toMatch(/^INVALID_ARGUMENT .*without impersonating a user/);
    await grpc.call("get", { object: MAP }, { ...amy, "impersonate-group": "system:masters" });
  });

  it("name the delay of a retry, and omit a Status above 2 KiB", async () => {
    const long = await grpc.call("get", { object: { ...MAP, name: "x".repeat(3000) } }).catch((thrown) => thrown);
    expect(long.metadata.get("trireme-reason")).toEqual(["NotFound"]);
    expect(long.metadata.get("trireme-status-bin")).toEqual([]);
    const busy = toGrpcError(new TriremeError("TooManyRequests", "busy", { details: { retryAfterSeconds: 3 } }));
    const { details } = Status.decode(busy.metadata!.get("grpc-status-details-bin")[0] as Buffer);
    const { value } = details.find(({ typeUrl }) => typeUrl.endsWith("RetryInfo"))!;
    expect(RetryInfo.decode(value).retryDelay?.seconds).toBe(3n);
  });

  it('wait for the store for at most 60 s, and do not need it for version "0"', async () => {
    await read(MAP);
    stall = Promise.withResolvers();
    const outcomes = [await outcomeOf(read(MAP)), await outcomeOf(grpc.call("list", { resource: CONFIGMAPS }))];
    const { resolve } = stall;
    // Later reads still wait for the stalled request.
    stall = undefined;
    await grpc.call("get", { object: MAP, resourceVersion: "0" });
    await grpc.call("list", { resource: CONFIGMAPS, resourceVersion: "0" });
    resolve();
    expect(new Set(outcomes)).toEqual(new Set(["DEADLINE_EXCEEDED the call did not complete within 60 s"]));
  });
});

describe("Patch", () => {
  const patch = (type: PatchType, body: unknown, more: RequestOf<"patch"> = {}) =>
    grpc.call("patch", { object: WEB, type, patch: bytesOf(body), dryRun: true, ...more });
  const other = { name: "d", image: "x:1" };
  const containers = { spec: { template: { spec: { containers: [other] } } } };
  const yaml = "apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: web }\nspec: { replicas: 7 }\n";

  it.each([
    [PatchType.JSON, [{ op: "add", path: "/spec/template/spec/containers/-", value: other }], ["c", "d"]],
    [PatchType.MERGE, containers, ["d"]],
    [PatchType.STRATEGIC, containers, ["d", "c"]],
  ])("applies type %i, and writes nothing in a dry run", async (type, body, names) => {
    const before = await read(WEB);
    expect(parse(await patch(type, body)).spec.template.spec.containers).toMatchObject(names.map((name) => ({ name })));
    expect(await read(WEB)).toEqual(before);
  });

  it("applies YAML for a manager, and takes the fields of others only by force", async () => {
    expect(await outcomeOf(patch(PatchType.APPLY, yaml, { fieldManager: "other" }))).toMatch(/^ABORTED/);
    expect(parse(await patch(PatchType.APPLY, yaml, { fieldManager: "other", force: true }))).toMatchObject({
      metadata: { managedFields: expect.arrayContaining([expect.objectContaining({ manager: "other" })]) },
      spec: { replicas: 7 },
    });
  });

  it.each([
    ["type: Required value", PatchType.UNSPECIFIED, {}, {}],
    ["type: Unsupported value", 99 as PatchType, {}, {}],
    ["patch: Required value", PatchType.MERGE, "", {}],
    ["fieldManager: Required value", PatchType.APPLY, yaml, {}],
    ["force: Forbidden", PatchType.MERGE, {}, { force: true }],
    ["spec.replica", PatchType.MERGE, { spec: { replica: 1 } }, {}],
  ])("fails with %s", async (text, type, body, more) => {
    expect(await outcomeOf(patch(type, body, more))).toMatch(new RegExp(`^INVALID_ARGUMENT .*${text}`));
  });

  it("writes subresources, which Get reads", async () => {
    const written = await patch(PatchType.MERGE, { status: { replicas: 1 } }, { subresource: "status", dryRun: false });
    expect(parse(await grpc.call("get", { object: WEB, subresource: "status" }))).toEqual(parse(written));
    const scale = { kind: "Scale", status: { replicas: 1 } };
    expect(parse(await grpc.call("get", { object: WEB, subresource: "scale" }))).toMatchObject(scale);
    expect(parse(await patch(PatchType.MERGE, { spec: { replicas: 9 } }, { subresource: "scale" }))).toMatchObject({
      ...scale,
      spec: { replicas: 9 },
    });
  });

  it("returns warnings", async () => {
    const object = ref(SERVICES, "warned");
    await grpc.put(object, { spec: { type: "LoadBalancer", ports: [{ port: 8000 }] } });
    const { warnings } = await patch(PatchType.MERGE, { spec: { loadBalancerIP: "192.0.2.1" } }, { object });
    expect(warnings.join()).toContain("spec.loadBalancerIP");
  });
});

describe("Delete", () => {
  const tryDelete = (request: RequestOf<"delete">) => grpc.call("delete", { object: MAP, dryRun: true, ...request });

  it.each([
    [{}, undefined],
    [{ propagation: PropagationPolicy.BACKGROUND }, undefined],
    [{ propagation: PropagationPolicy.FOREGROUND }, ["foregroundDeletion"]],
    [{ propagation: PropagationPolicy.ORPHAN }, ["orphan"]],
  ])("with %j leaves the finalizers %j to the garbage collector", async (request, finalizers) => {
    const response = await tryDelete(request);
    expect([response.gone, parse(response).metadata.finalizers]).toEqual([finalizers === undefined, finalizers]);
    expect((await read(MAP)).metadata.deletionTimestamp).toBeUndefined();
  });

  it.each([
    ["INVALID_ARGUMENT", { propagation: 99 as PropagationPolicy }],
    ["INVALID_ARGUMENT", { gracePeriodSeconds: -1n }],
    ["INVALID_ARGUMENT", { uid: "" }],
    ["INVALID_ARGUMENT", { resourceVersion: "" }],
    ["ABORTED", { uid: "other" }],
    ["ABORTED", { resourceVersion: "1" }],
  ])("fails with %s for %o", async (code, request) => {
    expect(await outcomeOf(tryDelete({ ...request, dryRun: false }))).toMatch(code);
  });

  it("keeps an object until its finalizers are removed", async () => {
    const object = ref(CONFIGMAPS, "held");
    const { uid, resourceVersion } = await grpc.put(object, { metadata: { finalizers: ["example.com/hold"] } });
    expect((await grpc.call("delete", { object, uid, resourceVersion })).gone).toBe(false);
    expect((await read(object)).metadata.deletionTimestamp).toBeDefined();
    await grpc.put(object, {});
    expect(await outcomeOf(read(object))).toMatch(/^NOT_FOUND/);
  });

  it("gives a pod the grace period of its spec, or the requested one", async () => {
    const object = ref(PODS, "graceful");
    await grpc.put(object, { spec: { ...spec, nodeName: "node1", terminationGracePeriodSeconds: 77 } });
    const graceOf = async (gracePeriodSeconds?: bigint) => {
      const response = await grpc.call("delete", { object, gracePeriodSeconds });
      return response.gone ? "gone" : parse(response).metadata.deletionGracePeriodSeconds;
    };
    expect([await graceOf(), await graceOf(5n), await graceOf(0n)]).toEqual([77, 5, "gone"]);
  });
});

describe("Scale", () => {
  it("requires the number of replicas, which may be 0", async () => {
    expect(await outcomeOf(grpc.call("scale", { object: WEB }))).toBe("INVALID_ARGUMENT replicas: Required value");
    expect(await outcomeOf(grpc.call("scale", { object: WEB, replicas: 1, currentReplicas: 0 }))).toMatch(/^ABORTED/);
    const scaled = await grpc.call("scale", { object: WEB, replicas: 0, currentReplicas: 2 });
    expect(await read(WEB)).toMatchObject({
      metadata: { resourceVersion: scaled.resourceVersion },
      spec: { replicas: 0 },
    });
  });

  it("rejects an object without the subresource", async () => {
    expect(await outcomeOf(grpc.call("scale", { object: MAP, replicas: 0 }))).toMatch(/^NOT_FOUND .*"scale"/);
  });
});

describe("Why", () => {
  const why = async (object: RequestOf<"why">["object"], headers?: object) =>
    (await grpc.call("why", { object }, headers)).diagnosis!;
  const BIG = ref(PODS, "big");
  beforeAll(async () => {
    const room = { cpu: "1", memory: "1Gi", pods: "10" };
    const ready = { allocatable: room, capacity: room, conditions: [{ type: "Ready", status: "True" }] };
    for (let i = 0; i < 21; i++) await grpc.put(ref(NODES, `node-${i}`), { status: ready });
    await grpc.put(BIG, { spec: { containers: [{ name: "c", image: "x:1", resources: { requests: { cpu: "2" } } }] } });
  });

  it("names the obstacle and the remedy for at most 20 nodes", async () => {
    const { details, fixes, ...rest } = await why(BIG);
    expect(rest).toMatchObject({ object: "pod/big", healthy: false, message: expect.stringMatching(/^does not fit/) });
    expect(details.filter((line) => /^node-\d+: .+\. \w/.test(line))).toHaveLength(20);
    expect(fixes).not.toEqual([]);
  });

  it("explains workloads, Services, claims and nodes, with causes and placeholders", async () => {
    const service = ref(SERVICES, "lonely");
    const claim = ref(api.PERSISTENTVOLUMECLAIMS, "unused");
    await grpc.put(service, { spec: { selector: { app: "waiting" }, ports: [{ port: 80 }] } });
    await grpc.put(claim, { spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } } });
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "absent" } }];
    await grpc.put(ref(PODS, "waiting"), { metadata: { labels: { app: "waiting" } }, spec: { ...spec, volumes } });
    expect((await why(WEB)).object).toBe("deployment/web");
    expect((await why(ref(NODES, "node-0"))).object).toBe("node/node-0");
    expect((await why(claim)).fixes[0]!.command).toContain("deployment/NAME");
    expect(await why(service)).toMatchObject({
      object: "service/lonely",
      causes: [{ object: "pod/waiting", causes: [{ object: "persistentvolumeclaim/absent" }] }],
    });
  });

  it("uses no object that the caller may not list", async () => {
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "view" };
    await grpc.put(ref(api.ROLEBINDINGS, "bob"), { roleRef, subjects: [{ kind: "User", name: "bob" }] });
    expect(JSON.stringify(await why(BIG, { "impersonate-user": "bob" }))).not.toContain("node-");
  });
});

describe("streams into pods", () => {
  const endOf = (stream: Readable): Promise<string> => outcomeOf(stream.toArray());

  it("must start with `open`", async () => {
    for (const stream of [grpc.client.exec(), grpc.client.attach(), grpc.client.portForward()]) {
      (stream as ClientDuplexStream<object, object>).write({});
      expect(await endOf(stream)).toMatch(/^INVALID_ARGUMENT open: Required value/);
    }
  });

  it.each([
    ["namespace: Required value", { namespace: "" }],
    ["pod: Required value", { pod: "" }],
    ["a container name must be specified", { container: "" }],
    ["since_time_ms: Invalid value", { sinceTimeMs: 2n ** 62n }],
    ["at most one of", { sinceTimeMs: 1n, sinceSeconds: 1n }],
  ])("Logs fails with %s", async (text, more) => {
    await grpc.put(ref(PODS, "two"), { spec: { containers: [...spec.containers, { name: "d", image: "x:1" }] } });
    const request = LogsRequest.fromPartial({ namespace: "default", pod: "two", container: "c", ...more });
    expect(await endOf(grpc.client.logs(request))).toMatch(new RegExp(`^INVALID_ARGUMENT .*${text}`));
  });
});
