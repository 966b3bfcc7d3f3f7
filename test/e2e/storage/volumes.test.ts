/**
 * Goal: persistent data outlives its pods, and mounted configuration stays up to date. Method: claims, StatefulSets,
 * Secrets and ConfigMaps as users write them, checked with kubectl and on the nodes: mount tables, environments, and
 * volume directories.
 */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  applyText,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { eventually } from "../process.ts";

const NS = "volumes";
const IMAGE = "trireme.local/hello:1";
const QUICK = "terminationGracePeriodSeconds: 0";
/** Tolerations that outlast any outage in this test, so that the pods are not evicted. */
const STAYS = `tolerations:
    - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 600 }
    - { key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 600 }`;

const claim = (name: string): string => `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: ${name}, namespace: ${NS} }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 64Mi } } }
---`;

const writer = (name: string, of: string): string => `
apiVersion: v1
kind: Pod
metadata: { name: ${name}, namespace: ${NS} }
spec:
  ${QUICK}
  ${STAYS}
  securityContext: { fsGroup: 2000 }
  containers:
    - name: c
      image: ${IMAGE}
      volumeMounts:
        - { name: data, mountPath: /data }
        - { name: data, mountPath: /part, subPathExpr: parts/$(POD) }
      env: [{ name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: ${of} } }]
---`;

const SET = `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, namespace: ${NS} }
spec:
  replicas: 2
  serviceName: db
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      ${QUICK}
      containers: [{ name: c, image: ${IMAGE}, volumeMounts: [{ name: data, mountPath: /data }] }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 64Mi } } }
---`;

const config = (colour: string, password: string): string => `
apiVersion: v1
kind: ConfigMap
metadata: { name: settings, namespace: ${NS} }
data: { colour: ${colour} }
---
apiVersion: v1
kind: Secret
metadata: { name: keys, namespace: ${NS} }
stringData: { password: ${password} }
---`;

const READER = `
apiVersion: v1
kind: Pod
metadata: { name: reader, namespace: ${NS}, labels: { tier: first } }
spec:
  ${QUICK}
  ${STAYS}
  containers:
    - name: c
      image: ${IMAGE}
      env: [{ name: PASSWORD, valueFrom: { secretKeyRef: { name: keys, key: password } } }]
      volumeMounts:
        - { name: k, mountPath: /etc/k }
        - { name: s, mountPath: /etc/s }
        - { name: s, mountPath: /etc/one-colour, subPath: colour }
        - { name: all, mountPath: /etc/all }
        - { name: memory, mountPath: /scratch }
  volumes:
    - { name: k, secret: { secretName: keys, defaultMode: 0400 } }
    - { name: s, configMap: { name: settings } }
    - { name: memory, emptyDir: { medium: Memory, sizeLimit: 8Mi } }
    - name: all
      projected:
        sources:
          - { secret: { name: keys, items: [{ key: password, path: deep/password }] } }
          - { configMap: { name: absent, optional: true } }
          - { downwardAPI: { items: [{ path: labels, fieldRef: { fieldPath: metadata.labels } }] } }
---`;

const WAITER = `
apiVersion: v1
kind: Pod
metadata: { name: waiter, namespace: ${NS} }
spec:
  ${QUICK}
  containers: [{ name: c, image: ${IMAGE}, volumeMounts: [{ name: l, mountPath: /etc/l }] }]
  volumes: [{ name: l, configMap: { name: late } }]
---
apiVersion: v1
kind: Pod
metadata: { name: lost, namespace: ${NS} }
spec:
  ${QUICK}
  containers: [{ name: c, image: ${IMAGE} }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: nowhere } }]
`;

const ready = (...pods: string[]): Promise<string> =>
  kubectl("wait", "-n", NS, "--for=condition=Ready", "--timeout=90s", ...pods.map((pod) => `pod/${pod}`));
const sh = (pod: string, script: string): Promise<string> => kubectl("exec", "-n", NS, pod, "--", "sh", "-ec", script);
const get = (kind: string, name: string): Promise<Any> => getJson(kind, name, "-n", NS);
const remove = (pod: string): Promise<string> => kubectl("delete", "pod", pod, "-n", NS, "--timeout=90s");
const scheduled = (pod: Any): Any => pod.status.conditions?.find((one: Any) => one.type === "PodScheduled");

/** Returns a function that reads a container's files through /proc, without exec. */
async function inContainer(pod: string): Promise<(path: string) => string> {
  const { pid } = await containerTask(await get("pod", pod));
  return (path) => readFileSync(`/proc/${pid}/${path}`, "utf8");
}

describe("volumes", () => {
  let cordoned = "";
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await applyText([config("blue", "first"), claim("data"), SET, READER, WAITER].join("\n"));
    // The controller records this event only if it reads the claim before the scheduler selects a node.
    await eventually("the claim waits for a pod", async () => {
      const events = await kubectl("events", "-n", NS, "--for", "pvc/data");
      expect(events).toContain("waiting for first consumer to be created before binding");
    });
    await applyText(writer("writer", "data"));
  });
  afterAll(async () => {
    if (cordoned !== "") await tryKubectl(["uncordon", cordoned]);
    await leaveNamespace(NS);
  });

  it("wait for a missing ConfigMap with an event, and start once it exists", async () => {
    await eventually("the pod reports the reason", async () => {
      const waiting = await get("pod", "waiter");
      expect(waiting.status.containerStatuses[0].state.waiting.reason).toBe("ContainerCreating");
      const events = await kubectl("events", "-n", NS, "--for", "pod/waiter");
      expect(events).toMatch(
        /Warning +FailedMount .*MountVolume.SetUp failed for volume "l" : configmap "late" not found/,
      );
    });
    await kubectl("create", "configmap", "late", "-n", NS, "--from-literal=a=b");
    await ready("waiter");
    expect(await sh("waiter", "cat /etc/l/a")).toBe("b");
  });

  it("have a default class, and kubectl's columns show which claim is bound to which volume", async () => {
    await ready("writer");
    expect(await kubectl("get", "sc")).toMatch(
      /^local-path \(default\) +trireme\.dev\/local-path +Delete +WaitForFirstConsumer +true /m,
    );
    const { volumeName } = (await get("pvc", "data")).spec;
    expect(volumeName).toMatch(/^pvc-[0-9a-f-]{36}$/);
    expect(await kubectl("get", "pvc", "data", "-n", NS)).toMatch(
      new RegExp(`^data +Bound +${volumeName} +64Mi +RWO +local-path +<unset> `, "m"),
    );
    await eventually("the volume is bound", async () => {
      const row = await kubectl("get", "pv", volumeName);
      expect(row).toMatch(
        new RegExp(`^${volumeName} +64Mi +RWO +Delete +Bound +${NS}/data +local-path +<unset> `, "m"),
      );
    });
    await eventually("the event exists", async () => {
      const events = await kubectl("events", "-n", NS, "--for", "pvc/data");
      expect(events).toContain(`Successfully provisioned volume ${volumeName}`);
    });
  });

  it("keep the data of a pod for the next one on the same node", async () => {
    await sh("writer", "echo kept >/data/file; echo part >/part/file");
    expect(await sh("writer", "stat -c '%g %a' /data /data/file /data/parts/writer; cat /data/parts/writer/file")).toBe(
      "2000 2777\n2000 644\n2000 2777\npart\n",
    );
    const { nodeName } = (await get("pod", "writer")).spec;
    await remove("writer");
    await applyText(writer("second", "data"));
    await ready("second");
    expect((await get("pod", "second")).spec.nodeName).toBe(nodeName);
    expect(await sh("second", "cat /data/file /data/parts/writer/file")).toBe("kept\npart\n");
  });

  it("on a cordoned node cause a condition on the waiting pod, which runs there afterwards", async () => {
    const { nodeName } = (await get("pod", "second")).spec;
    cordoned = nodeName;
    await kubectl("cordon", nodeName);
    await remove("second");
    await applyText(writer("third", "data"));
    const preemption = "preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.";
    const reasons = "1 node(s) were unschedulable, 2 node(s) didn't match PersistentVolume's node affinity";
    const why = `0/3 nodes are available: ${reasons}. ${preemption}`;
    await eventually("the pod has the reason in a condition", async () => {
      const condition = scheduled(await get("pod", "third"));
      expect(condition).toMatchObject({ status: "False", reason: "Unschedulable", message: why });
    });
    await eventually("the event exists", async () => {
      expect(await kubectl("describe", "pod", "third", "-n", NS)).toMatch(/FailedScheduling .*Volume's node affinity/);
    });
    await kubectl("uncordon", nodeName);
    cordoned = "";
    await ready("third");
    expect(await sh("third", "cat /data/file")).toBe("kept\n");
    expect(scheduled(await get("pod", "lost"))?.message).toBe(
      `0/3 nodes are available: persistentvolumeclaim "nowhere" not found. ${preemption}`,
    );
  });

  it("of a StatefulSet belong to one pod each, and remain after scaling down", async () => {
    await ready("db-0", "db-1");
    for (const pod of ["db-0", "db-1"]) await sh(pod, `echo ${pod} >/data/me`);
    await kubectl("scale", "sts/db", "-n", NS, "--replicas=1");
    await kubectl("wait", "-n", NS, "--for=delete", "pod/db-1", "--timeout=90s");
    expect((await get("pvc", "data-db-1")).status.phase).toBe("Bound");
    await kubectl("scale", "sts/db", "-n", NS, "--replicas=2");
    await eventually("db-1 is back", () => get("pod", "db-1"));
    await ready("db-1");
    expect(await sh("db-1", "cat /data/me")).toBe("db-1\n");
    expect(await sh("db-0", "cat /data/me")).toBe("db-0\n");
  });

  it("update files when a Secret or ConfigMap changes, and nothing else", async () => {
    await ready("reader");
    const read = await inContainer("reader");
    const line = (path: string): string =>
      read("mounts")
        .split("\n")
        .find((one) => one.split(" ")[1] === path) ?? "";
    expect(line("/etc/k")).toMatch(/^tmpfs \/etc\/k tmpfs ro,/);
    expect(line("/etc/all")).toMatch(/^tmpfs .* ro,/);
    expect(line("/scratch")).toMatch(/^tmpfs .* rw,.*size=8192k/);
    expect([read("root/etc/k/password"), read("root/etc/all/labels")]).toEqual(["first", 'tier="first"']);
    await applyText(config("green", "second"));
    const started = performance.now();
    await kubectl("label", "pod", "reader", "-n", NS, "tier=second", "--overwrite");
    let secretMs = 0;
    await eventually("all files are the new ones", () => {
      if (secretMs === 0 && read("root/etc/k/password") === "second") secretMs = performance.now() - started;
      const files = ["k/password", "all/deep/password", "s/colour", "all/labels"].map((file) =>
        read(`root/etc/${file}`),
      );
      expect(files).toEqual(["second", "second", "green", 'tier="second"']);
    });
    console.log(`rotated Secret in its file after ${Math.round(secretMs)} ms (0 to 60000 allowed)`);
    expect(read("environ").split("\0")).toContain("PASSWORD=first");
    expect(read("root/etc/one-colour")).toBe("blue");
    expect(await sh("reader", "stat -Lc %a /etc/k/password; readlink /etc/k/password")).toBe("400\n..data/password\n");
  });

  it("with Secrets and data are available again after a power failure of their node", async () => {
    const before = await get("pod", "reader");
    const { nodeName } = before.spec;
    await triOk("host", "kill", nodeName);
    await triOk("host", "start", nodeName);
    await eventually("the reader runs again", async () => {
      const [container] = (await get("pod", "reader")).status.containerStatuses;
      expect(container.ready).toBe(true);
      expect(container.containerID).not.toBe(before.status.containerStatuses[0].containerID);
    });
    const read = await inContainer("reader");
    expect([read("root/etc/k/password"), read("root/etc/one-colour")]).toEqual(["second", "green"]);
    expect(read("environ").split("\0")).toContain("PASSWORD=second");
  });

  it("are kept after their release until they are deleted, and are not released while a pod uses them", async () => {
    const { volumeName } = (await get("pvc", "data")).spec;
    const { path } = (await getJson("pv", volumeName)).spec.local;
    await kubectl("delete", "pvc", "data", "-n", NS, "--wait=false");
    expect(await kubectl("get", "pvc", "data", "-n", NS)).toMatch(/^data +Terminating /m);
    expect(readdirSync(path)).toContain("file");
    await remove("third");
    await kubectl("wait", "--for=jsonpath={.status.phase}=Released", `pv/${volumeName}`, "--timeout=90s");
    expect(readdirSync(path)).toContain("file");
    await kubectl("delete", `pv/${volumeName}`, "--timeout=90s");
    expect(existsSync(path)).toBe(false);
    expect((await tryKubectl(["get", "pvc", "data", "-n", NS])).code).toBe(1);
  });
});
