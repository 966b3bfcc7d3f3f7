import * as api from "@trireme/api";
import { DETACH_FENCES, FENCED_PODS, OUT_OF_SERVICE, fencedPodsValue } from "@trireme/contracts";
import type { Action, User } from "./action.ts";
import { CSI, DISK, Disk, type DiskOptions } from "./disk.ts";
import { NAMESPACE, appOf, isActive } from "./state.ts";

/** Longer than any timer after which a controller might replace a pod. */
const OUTAGE_MS = 60_000;

/** Outlasts the faults of a round, during which the scheduler may miss a cordon. */
const CORDON_MS = 20_000;

/** What else happens when the node of the volume is cut off. */
export const TWISTS = ["nothing else", "a starting pod", "a fenced pod", "its removal", "a move back"] as const;

/** The actions on a workload with a single-writer volume. */
export class Failover {
  private readonly options: DiskOptions;
  /** The model of the current run. */
  private disk!: Disk;

  constructor(options: DiskOptions) {
    this.options = options;
  }

  async createVolume(user: User): Promise<void> {
    const { client } = user;
    const { detach } = this.options;
    const annotations = detach === "revokes" ? { [DETACH_FENCES]: "true" } : {};
    const source = detach === "nfs" ? { nfs: { server: "nas", path: "/" } } : { csi: CSI };
    const metadata = { name: DISK };
    const size = { storage: "1Mi" };
    const spec = { accessModes: ["ReadWriteOnce"], storageClassName: DISK };
    await client
      .resource<api.CSIDriver>(api.CSIDRIVERS)
      .create({ metadata: { name: CSI.driver, annotations }, spec: {} });
    await client
      .resource<api.PersistentVolume>(api.PERSISTENTVOLUMES)
      .create({ metadata, spec: { ...spec, ...source, capacity: size } });
    await client
      .resource<api.PersistentVolumeClaim>(api.PERSISTENTVOLUMECLAIMS, NAMESPACE)
      .create({ metadata, spec: { ...spec, resources: { requests: size } } });
    this.disk = new Disk(user, this.options);
    this.disk.run().catch(user.fail);
  }

  /** The volume must move: by itself if a detach revokes, and otherwise after a power-off is confirmed. */
  cutOff(twist: (typeof TWISTS)[number]): Action {
    const run = async (user: User): Promise<void> => {
      const { cluster, client, state, sleep } = user;
      const nodes = client.resource<api.Node>(api.NODES);
      const pods = client.resource(api.PODS, NAMESPACE);
      const patch = (name: string, body: object) => nodes.patch(name, { type: "merge", body });
      await until(user, () => this.disk.writer);
      if (twist === "a starting pod") await pods.delete((await placedPod(user)).metadata.name);
      const pod = await placedPod(user);
      const name = pod.spec.nodeName!;
      const node = await nodes.get(name);
      const announce = (uids: string[]) =>
        patch(name, { metadata: { annotations: { [FENCED_PODS]: fencedPodsValue(node, 8000, uids) } } });
      if (twist === "a fenced pod") await announce([pod.metadata.uid!]);
      cluster.agents.setLost(name, true);
      if (twist === "a fenced pod") this.disk.kill(name);
      if (twist === "its removal") await nodes.delete(name);
      if (this.options.detach !== "revokes") {
        await sleep(OUTAGE_MS);
        this.disk.powerOff(name);
        if (twist === "its removal") await pods.delete(pod.metadata.name, { gracePeriodSeconds: 0 });
        else await patch(name, { spec: { taints: [{ key: OUT_OF_SERVICE, effect: "NoExecute" }] } });
      }
      await until(user, () => (this.disk.writer ?? name) !== name);
      user.count("volumes failed over");
      if (twist === "its removal") await nodes.create({ ...node, metadata: { ...node.metadata, resourceVersion: "" } });
      await announce([]);
      await patch(name, { spec: { taints: null } });
      if (twist !== "a move back") return cluster.agents.setLost(name, false);
      // The node returns with its stale mount, and is the only one for the pod.
      const others = state()
        .nodes.map(({ metadata }) => metadata.name)
        .filter((other) => other !== name);
      for (const other of others) await patch(other, { spec: { unschedulable: true } });
      await sleep(CORDON_MS);
      await pods.delete((await placedPod(user)).metadata.name);
      await until(user, () => state().attachments.length === 0);
      cluster.agents.setLost(name, false);
      await until(user, () => this.disk.writer === name);
      for (const other of others) await patch(other, { spec: { unschedulable: null } });
    };
    return { name: `cut off the node of the volume, with ${twist}`, isExclusive: true, run };
  }

  /** No node reaches the control plane, whose controllers keep running. The pod must keep its volume. */
  outage(): Action {
    const run = async (user: User): Promise<void> => {
      const setLost = (isLost: boolean): void => {
        for (const { metadata } of user.state().nodes) user.cluster.agents.setLost(metadata.name, isLost);
      };
      await until(user, () => this.disk.writer);
      const { uid } = (await placedPod(user)).metadata;
      for (const isLost of [true, false]) {
        setLost(isLost);
        await user.sleep(OUTAGE_MS);
      }
      if ((await placedPod(user)).metadata.uid !== uid) throw new Error('violated "an outage replaces no pod"');
    };
    return { name: "cut off the control plane", isExclusive: true, run };
  }
}

function placedPod(user: User): Promise<api.Pod> {
  return until(user, () => user.state().pods.find((pod) => appOf(pod) === DISK && isActive(pod) && pod.spec.nodeName));
}

/** The duration of a round bounds the wait. */
async function until<T>({ sleep }: User, read: () => T | undefined): Promise<T> {
  for (; ; await sleep(250)) {
    const value = read();
    if (value) return value;
  }
}
