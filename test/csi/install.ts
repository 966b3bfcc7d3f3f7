/** Installs the test drivers in the local cluster of the tests. See DESIGN.md. */
import { mkdirSync, readFileSync } from "node:fs";
import { createApiClient } from "@trireme/client";
import { CLUSTER, ROOT, adminCredentials, applyText, kubectl, triOk, tryKubectl } from "../e2e/cluster.ts";
import { expectThat, must } from "../e2e/process.ts";
import { Controller } from "./controller.ts";
import { DRIVERS, type DriverName, fullName } from "./drivers.ts";

/** The state of the storage, which is purged with the cluster. A folder's data is in `volumes/HANDLE`. */
export const STORAGE_DIR = `/var/lib/trireme/${CLUSTER}/csi`;

/** Returns the mount points of the volumes that a node has staged or published. */
export function mountsOn(node: string): string[] {
  const words = readFileSync("/proc/self/mounts", "utf8").split(" ");
  return words.filter((word) => word.includes(`/${CLUSTER}/hosts/${node}/kubelet/`));
}

function driverObjects(driver: DriverName, isDefault: boolean): object[] {
  const { attaches, accessModes, revoke } = DRIVERS[driver];
  const apiVersion = "storage.k8s.io/v1";
  const annotations = {
    "storageclass.kubernetes.io/is-default-class": String(isDefault),
    "trireme.dev/access-modes": accessModes,
  };
  return [
    {
      apiVersion,
      kind: "CSIDriver",
      metadata: { name: fullName(driver), annotations: { "trireme.dev/detach-fences": String(revoke !== undefined) } },
      spec: { attachRequired: attaches, fsGroupPolicy: "File" },
    },
    { apiVersion, kind: "StorageClass", metadata: { name: driver, annotations }, provisioner: fullName(driver) },
  ];
}

/** The pods run the machine's programs, so no image is built. */
function daemonSet(drivers: readonly DriverName[]): object {
  const programs = ["/usr", "/lib", ...(process.arch === "x64" ? ["/lib64"] : []), ROOT, process.execPath];
  const volumeMounts = [
    ...programs.map((mountPath) => ({ mountPath, readOnly: true })),
    { mountPath: "/dev" },
    { mountPath: STORAGE_DIR },
    { mountPath: "/var/lib/kubelet", mountPropagation: "Bidirectional" },
  ].map((mount, i) => ({ name: `path${i}`, ...mount }));
  const container = {
    name: "driver",
    image: "trireme.local/hello:1",
    command: [process.execPath, `${import.meta.dirname}/node.ts`, STORAGE_DIR, ...drivers],
    env: [
      { name: "PATH", value: "/usr/sbin:/usr/bin" },
      { name: "NODE", valueFrom: { fieldRef: { fieldPath: "spec.nodeName" } } },
      { name: "ADDRESS", valueFrom: { fieldRef: { fieldPath: "status.hostIP" } } },
    ],
    securityContext: { privileged: true },
    volumeMounts,
  };
  const volumes = volumeMounts.map(({ name, mountPath }) => ({ name, hostPath: { path: mountPath } }));
  const spec = { hostNetwork: true, priorityClassName: "system-node-critical", containers: [container], volumes };
  const labels = { app: "test-driver" };
  return {
    apiVersion: "apps/v1",
    kind: "DaemonSet",
    metadata: { name: "test-driver", namespace: "kube-system" },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}

/** Starts Ceph on a new host, for the drivers `rbd` and `cephfs`. It ends with the cluster. */
export async function startCeph(): Promise<void> {
  const address = (await triOk("host", "add", "ceph")).trim().split(" ").at(-1)!;
  const script = ["sh", `${import.meta.dirname}/ceph.sh`, STORAGE_DIR, address];
  await must(`${ROOT}/tri`, ["host", "exec", "--cluster", CLUSTER, "ceph", "--", ...script], { timeoutMs: 180_000 });
}

export interface Installation {
  /** Stops the provisioner and the attacher, which run in this process. */
  stop(): Promise<void>;
  /** Also removes the drivers. Their volumes must be gone. */
  remove(): Promise<void>;
}

/** Installs drivers, each with a StorageClass of its name. */
export async function installDrivers(drivers: readonly DriverName[], defaultClass?: DriverName): Promise<Installation> {
  mkdirSync(STORAGE_DIR, { recursive: true });
  const items = [...drivers.flatMap((driver) => driverObjects(driver, driver === defaultClass)), daemonSet(drivers)];
  const input = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  await applyText(input);
  await kubectl("rollout", "status", "daemonset/test-driver", "-n", "kube-system", "--timeout=90s");
  const { server, ...identity } = await adminCredentials();
  const client = createApiClient({ servers: [new URL(server).host], userAgent: "test-driver", ...identity });
  const abort = new AbortController();
  const running = new Controller(client, STORAGE_DIR, drivers).run(abort.signal).finally(() => client.close());
  const stop = (): Promise<void> => {
    abort.abort();
    return running;
  };
  return {
    stop,
    async remove() {
      await stop();
      const { code, stderr } = await tryKubectl(["delete", "--cascade=foreground", "-f", "-"], { input });
      expectThat(code === 0, stderr);
    },
  };
}
