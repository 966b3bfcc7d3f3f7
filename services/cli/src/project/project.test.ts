import { DEPLOYMENTS, type KubeObject, PERSISTENTVOLUMECLAIMS, type Secret } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { orphansOf } from "@trireme/compose";
import { NAME_LABEL } from "@trireme/extensions";
import { type Dependents, serviceState } from "@trireme/release";
import { describe, expect, it } from "vitest";
import type { Target } from "../objects/resolve.ts";
import { createProgress } from "../progress.ts";
import { readRevisions, recordRevision } from "./releases/history.ts";
import { COMPOSE_MANAGER } from "./prune.ts";
import { type Row, createTree } from "./progress/tree.ts";

describe("serviceState", () => {
  const deployment = {
    kind: "Deployment",
    metadata: { name: "web", uid: "web", generation: 2 },
    spec: { replicas: 1 },
    status: { observedGeneration: 2 },
  };
  const replicaSets = ["9", "10"].map((uid) => ({
    metadata: { uid, ownerReferences: [{ uid: "web" }], annotations: { "deployment.kubernetes.io/revision": uid } },
  }));
  const summary = (pod: object, uid = "10", workload: KubeObject = deployment): string => {
    const pods = [{ metadata: { name: "p", ownerReferences: [{ uid }] }, spec: {}, ...pod }];
    const { phase, status, failure } = serviceState(workload, { pods, replicaSets } as unknown as Dependents);
    return [phase, status, failure?.id].filter(Boolean).join(" / ");
  };
  const container = (status: object) => ({ status: { containerStatuses: [{ name: "c", ...status }] } });
  const waiting = (reason: string, message: string) => container({ state: { waiting: { reason, message } } });
  const unscheduled = (reason: string, message: string) => ({
    status: { conditions: [{ type: "PodScheduled", reason, message }] },
  });
  const crashing = container({
    restartCount: 2,
    state: { waiting: { reason: "CrashLoopBackOff" } },
    lastState: { terminated: { exitCode: 137, reason: "OOMKilled" } },
  });

  it("proposes a node if the cluster has none", () => {
    const metadata = { name: "p", ownerReferences: [{ uid: "10" }] };
    const pods = [{ metadata, spec: {}, ...unscheduled("Unschedulable", "no nodes available to schedule pods") }];
    const { failure } = serviceState(deployment, { pods, replicaSets } as unknown as Dependents);
    expect(failure?.fix).toMatch(/tri server --with-node --install[^]*tri token create/);
  });

  it.each([
    [
      "waiting / Waiting for db",
      { spec: { schedulingGates: [{}] }, ...unscheduled("SchedulingGated", "Waiting for db") },
    ],
    ["starting / Started, not healthy yet", container({ state: { running: {} } })],
    ["failing / ErrImagePull: gone / image-not-found", waiting("ErrImagePull", "gone")],
    [
      "failing / Its user is not in /etc/passwd of the image / not-ready",
      waiting("CreateContainerError", "mount callback failed on /tmp/containerd-mount1: no users found"),
    ],
    [
      "failing / CreateContainerError: no such file / not-ready",
      waiting(
        "CreateContainerError",
        "failed to create containerd task: runc create failed: unable to start container process: no such file",
      ),
    ],
    ["failing / Exited with code 1", container({ state: { terminated: { exitCode: 1 } } })],
    ["failing / Exited with code 137: out of memory / not-ready", crashing],
    ["failing / Unschedulable: Insufficient cpu / not-ready", unscheduled("Unschedulable", "Insufficient cpu")],
    ["failing / Unschedulable: untolerated taint", unscheduled("Unschedulable", "untolerated taint")],
  ])("%s", (expected, pod) => expect(summary(pod)).toBe(expected));

  it.each([
    ["a server that ends at once", true, "00:01", "failing"],
    ["a task that replaces one that was still running", true, "00:30", "ready"],
    ["a task", false, "00:01", "ready"],
  ])("after exit code 0 of %s", (_, isServer, end, phase) => {
    const terminated = { exitCode: 0, startedAt: "2026-01-01T00:00:00Z", finishedAt: `2026-01-01T00:${end}Z` };
    const metadata = { name: "p", ownerReferences: [{ uid: "10" }] };
    const pods = [{ metadata, spec: {}, ...container({ ready: true, state: { terminated } }) }];
    expect(serviceState(deployment, { pods, replicaSets } as unknown as Dependents, { isServer }).phase).toBe(phase);
  });

  it("ignores the pods of the version that is being replaced", () => {
    expect(summary(crashing, "9")).toBe("starting / Starting");
  });

  it("states that a running Job has no result yet", () => {
    const pod = { status: { conditions: [{ type: "Ready", status: "True" }] } };
    expect(summary(pod, "web", { ...deployment, kind: "Job" })).toBe(
      "ready / Still running, and may yet fail; check with `tri ps`",
    );
  });

  it("fails with the exit code of a failed Job", () => {
    const job = { ...deployment, kind: "Job", status: { conditions: [{ type: "Failed", status: "True" }] } };
    const pod = container({ state: { terminated: { exitCode: 3 } } });
    expect(summary(pod, "web", job)).toBe("failing / Exited with code 3 / not-ready");
  });
});

it("orphansOf keeps foreign objects, inactive services and their volumes", () => {
  const managedFields = [{ manager: COMPOSE_MANAGER }];
  const service = (name: string, spec = {}): Target => {
    const object = { kind: "Deployment", metadata: { name, managedFields, labels: { [NAME_LABEL]: name } }, spec };
    return { resource: DEPLOYMENTS, object };
  };
  const claim = (name: string): Target => ({
    resource: PERSISTENTVOLUMECLAIMS,
    object: { metadata: { name, managedFields } },
  });
  const foreign = { resource: DEPLOYMENTS, object: { metadata: { name: "foreign" } } };
  const members = [
    service("web"),
    service("old"),
    service("debug", { claimName: "dumps" }),
    claim("dumps"),
    claim("web"),
    foreign,
  ];
  expect(orphansOf(members, [service("web").object], ["debug"])).toEqual([service("old"), claim("web")]);
});

describe("the history", () => {
  function emptyCluster(): ApiClient {
    const stored = new Map<string, Secret>();
    const secrets = {
      list: async () => ({ items: [...stored.values()] }),
      create: async (secret: Secret) => stored.set(secret.metadata.name, secret),
      delete: async (name: string) => stored.delete(name),
    };
    return { resource: () => secrets } as unknown as ApiClient;
  }
  const record = (client: ApiClient, web: string, objects: KubeObject[] = []): Promise<string[]> =>
    recordRevision(client, { name: "app", objects, inactive: [], images: { web } }, "apply", createProgress());

  it("keeps ten revisions, skips repetitions and releases unused images", async () => {
    const client = emptyCluster();
    const released: string[] = [];
    for (const image of "aabcadefghijk") released.push(...(await record(client, image)));
    expect((await readRevisions(client, "app")).map(({ revision }) => revision)).toEqual([
      3, 4, 5, 6, 7, 8, 9, 10, 11, 12,
    ]);
    expect(released).toEqual(["b"]);
  });

  it("skips a revision with objects of other namespaces, and does not reuse its number", async () => {
    const client = emptyCluster();
    await record(client, "a", [
      { apiVersion: "v1", kind: "Secret", metadata: { name: "s", namespace: "kube-system" } },
    ]);
    await record(client, "b", []);
    expect((await readRevisions(client, "app")).map(({ revision }) => revision)).toEqual([2]);
  });
});

describe("the tree", () => {
  const failing: Row = {
    namespace: "app",
    name: "web",
    phase: "failing",
    ready: 0,
    desired: 1,
    status: "Exited with code 1",
    urls: [],
    log: "\u001B[2Joops",
  };
  const running: Row = { ...failing, phase: "ready", ready: 1, status: "Running", urls: ["http://a/"], log: undefined };
  const final = "app\n└─ web  1/1  Running\n";
  function writes(mode: "tty" | "plain" | "json"): string[] {
    const written: string[] = [];
    const tree = createTree({ columns: 20, rows: 10, isTTY: false, write: (text) => written.push(text) }, mode);
    tree.update([failing]);
    tree.update([failing]);
    tree.finish([running]);
    return written;
  }

  it("is redrawn within the width of a terminal", () => {
    expect(writes("tty")).toEqual(["app\n└─ web  0/1  Exited\n     log: oops\n", `\u001B[3F\u001B[J${final}`]);
  });

  it("prints each change once elsewhere", () => {
    expect(writes("plain")).toEqual(["  web: Exited with code 1 (0/1) | oops\n", final]);
    expect(writes("json").map((line) => JSON.parse(line))).toEqual(
      [failing, running].map((row) => ({ type: "service", ...row })),
    );
  });
});

it("keeps a volume that the file now declares as external", () => {
  const object = { metadata: { name: "data", managedFields: [{ manager: COMPOSE_MANAGER }] } };
  const members = [{ resource: PERSISTENTVOLUMECLAIMS, object }];
  const volumes = [{ persistentVolumeClaim: { claimName: "data" } }];
  const db = { kind: "StatefulSet", metadata: { name: "db" }, spec: { template: { spec: { volumes } } } };
  expect([orphansOf(members, [db], []), orphansOf(members, [], [])]).toEqual([[], members]);
});
