/** Goal: no command gives up the data of a node that is only silent, unless the user has confirmed the loss. */
import {
  HOSTNAME_LABEL,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
} from "@trireme/api";
import { afterAll, expect, it } from "vitest";
import { removeSilentNodes } from "../../services/cli/src/admin/recovery/cluster.ts";
import { createProgress } from "../../services/cli/src/shared/progress.ts";
import { run, startCluster } from "./cluster.ts";

const { client, stop } = await startCluster();
afterAll(stop);

const nodes = client.resource<Node>(NODES);
const volumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, "default");

/** Creates a node at whose address no agent listens, and a bound volume of the same name on it. */
async function silentNode(name: string): Promise<Node> {
  const labels = { [HOSTNAME_LABEL]: name };
  const addresses = [{ type: "InternalIP", address: "127.0.0.109" }];
  const node = await nodes.create({ metadata: { name, labels }, status: { addresses } } as Node);
  const nodeSelectorTerms = [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: [name] }] }];
  const common = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
  const size = { storage: "1Gi" };
  await volumes.create({
    metadata: { name, labels },
    spec: { ...common, capacity: size, local: { path: `/${name}` }, nodeAffinity: { required: { nodeSelectorTerms } } },
  } as PersistentVolume);
  const spec = { ...common, volumeName: name, resources: { requests: size } };
  await claims.create({ metadata: { name }, spec } as PersistentVolumeClaim);
  // The controller writes the phase of the volume apart from that of its claim.
  for (const api of [claims, volumes])
    await expect.poll(async () => (await api.get(name)).status?.phase, { timeout: 30_000 }).toBe("Bound");
  return node;
}

it("a restore of the cluster removes a silent node only once the loss of its writes is confirmed", async () => {
  const node = await silentNode("quiet");
  const remove = (confirm: (consequence: string) => Promise<void>) =>
    removeSilentNodes(client, [node], { server: { address: "192.0.2.1" }, confirm, progress: createProgress() });
  await expect(remove((consequence) => Promise.reject(new Error(consequence)))).rejects.toThrow(
    /do not respond.*: quiet\. .*lose all later writes: default\/quiet\./,
  );
  expect((await nodes.get("quiet")).spec?.unschedulable).toBeUndefined();
  await remove(() => Promise.resolve());
  await expect(nodes.get("quiet")).rejects.toThrow("not found");
});

it("a move asks before it chooses a standby's folder while the primary is silent", async () => {
  await silentNode("primary");
  const check = { phase: "Conflict", newer: [{ node: "node1", epoch: 5 }], waitingFor: ["primary"] };
  const body = { status: { data: { check } } };
  await volumes.patch("primary", { type: "merge", subresource: "status", body });
  await expect(run("tri volume move primary --to node1 -p default")).rejects.toThrow(
    /not confirmed[^]*loses the writes that only other nodes have[^]*no report from [^;]*primary/,
  );
  const { spec, status } = await claims.get("primary");
  expect([spec.replace, status?.data?.progress]).toEqual([undefined, undefined]);
});
