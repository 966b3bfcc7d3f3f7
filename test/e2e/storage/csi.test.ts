/** Goal: a driver's volume follows its pod to another node, and leaves nothing behind. Method: the driver of test/csi. */
import { globSync, mkdirSync, readFileSync, renameSync, statSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Installation, STORAGE_DIR, installDrivers, mountsOn } from "../../csi/install.ts";
import { applyText, ensureCluster, freshNamespace, getJson, kubectl, status, tri } from "../cluster.ts";
import { eventually, must } from "../process.ts";

const NS = "csi";
let drivers: Installation;
let volume = "";

const manifests = (node: string): string => `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data, namespace: ${NS} }
spec: { storageClassName: folder, accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: writer, namespace: ${NS} }
spec:
  nodeSelector: { kubernetes.io/hostname: ${node} }
  terminationGracePeriodSeconds: 1
  securityContext: { runAsUser: 1000, fsGroup: 1000 }
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
  containers:
    - { name: c, image: "trireme.local/hello:1", command: [sleep, "600"], volumeMounts: [{ name: data, mountPath: /data }] }
`;

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  drivers = await installDrivers(["folder"]);
});

afterAll(async () => {
  await kubectl("delete", "namespace", NS, "--timeout=60s").finally(() => drivers.remove());
});

it("mounts the volume on one node after the other", async () => {
  for (const node of ["node1", "node2"]) {
    await applyText(manifests(node));
    await kubectl("wait", "pod/writer", "-n", NS, "--for=condition=Ready", "--timeout=90s");
    expect(["node1", "node2"].filter((one) => mountsOn(one).length > 0)).toEqual([node]);
    await kubectl("exec", "writer", "-n", NS, "--", "sh", "-c", `echo ${node} >>/data/log`);
    await kubectl("delete", "pod/writer", "-n", NS);
  }
  volume = (await getJson("pvc", "data", "-n", NS)).spec.volumeName;
  expect(readFileSync(`${STORAGE_DIR}/volumes/${volume}/log`, "utf8")).toBe("node1\nnode2\n");
});

it.each(["Stage", "Publish", "Unpublish", "Unstage"])("leaks nothing if the agent is killed after %s", async (call) => {
  const hold = `${STORAGE_DIR}/hold-Node${call}Volume`;
  const { agent } = (await status()).nodes.find(({ name }) => name === "node1")!.pids;
  mkdirSync(hold);
  await applyText(manifests("node1"));
  if (call.startsWith("Un")) {
    await kubectl("wait", "pod/writer", "-n", NS, "--for=condition=Ready", "--timeout=90s");
    await kubectl("delete", "pod/writer", "-n", NS, "--wait=false");
  }
  await eventually("the driver has acted", () => statSync(`${hold}/held`));
  process.kill(agent, "SIGKILL");
  await kubectl("delete", "pod/writer", "-n", NS, "--force", "--ignore-not-found");
  renameSync(hold, `${hold}-${agent}`);
  await eventually("the volume is detached", async () =>
    expect(await kubectl("get", "volumeattachments")).not.toContain(volume),
  );
  expect(mountsOn("node1")).toEqual([]);
  expect(readFileSync(`${STORAGE_DIR}/volumes/${volume}/log`, "utf8")).toBe("node1\nnode2\n");
});

it("reports a pod whose mount is lost, and advises its deletion", async () => {
  await applyText(manifests("node1"));
  await kubectl("wait", "pod/writer", "-n", NS, "--for=condition=Ready", "--timeout=90s");
  await must("umount", [mountsOn("node1").find((path) => path.includes("/pods/"))!]);
  await eventually("status names the pod", async () =>
    expect((await tri(["status"])).stdout).toMatch(/^writer \(csi\) is degraded since .* cannot use/m),
  );
  expect((await tri(["why", "writer", "-n", NS])).stdout).toContain("tri delete pod writer");
  await kubectl("delete", "pod/writer", "-n", NS);
  await eventually("status no longer names it", async () =>
    expect((await tri(["status"])).stdout).not.toContain("cannot use"),
  );
});

it("unmounts, detaches and deletes the volume with its claim", async () => {
  await kubectl("delete", "pvc/data", "-n", NS);
  await eventually("the volume is gone", async () => expect(await kubectl("get", "pv")).not.toContain(volume));
  expect([...mountsOn("node2"), ...globSync(`${STORAGE_DIR}/*/${volume}/*`)]).toEqual([]);
});
