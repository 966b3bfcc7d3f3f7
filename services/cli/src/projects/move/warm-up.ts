/** Binds the volumes and unpacks the images of workloads before their pods exist. */
import {
  type KubeObject,
  NODES,
  type Node,
  PODS,
  type Pod,
  type PodSpec,
  isNodeReady,
  isPodTerminal,
} from "@trireme/api";
import { hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { BUSYBOX_IMAGE, COPY_LABEL } from "@trireme/contracts";
import { waitFor } from "../../kubectl/objects/follow.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { claimsOf, placementOf, podSpecOf, preferring } from "../volumes/mounts.ts";
import { copyEach } from "../volumes/transfer.ts";

/** Further nodes unpack an image when they get its first pod. */
const MAX_NODES = 8;

/** Returns a pod that only runs `true` in each image. It lists the claims, but mounts none. */
function warmUpPod(own: PodSpec, workloads: readonly KubeObject[]): Pod {
  const [claim] = claimsOf(own);
  const { nodeSelector = {}, tolerations = [], affinity = {}, imagePullSecrets = [] } = own;
  const { claims, spec } =
    claim === undefined ? { claims: [], spec: { nodeSelector, tolerations, affinity } } : placementOf(claim, workloads);
  const shared = {
    securityContext: { runAsUser: 0, allowPrivilegeEscalation: false },
    volumeMounts: [{ name: "tools", mountPath: "/.tri" }],
  };
  const images = new Set([...(own.initContainers ?? []), ...own.containers].map(({ image }) => image!));
  return {
    metadata: { name: "", generateName: "tri-prepare-", labels: { [COPY_LABEL]: "prepare" } },
    spec: {
      ...spec,
      imagePullSecrets,
      restartPolicy: "Never",
      automountServiceAccountToken: false,
      initContainers: [
        { ...shared, name: "tools", image: BUSYBOX_IMAGE, command: ["cp", "/bin/busybox", "/.tri/true"] },
      ],
      containers: [...images].map((image, i) => ({
        ...shared,
        name: `image-${i}`,
        image,
        imagePullPolicy: "IfNotPresent",
        command: ["/.tri/true"],
      })),
      volumes: [
        { name: "tools", emptyDir: {} },
        ...claims.map((claimName, i) => ({ name: `volume-${i}`, persistentVolumeClaim: { claimName } })),
      ],
    },
  };
}

/** Returns the pods that prepare a workload. Without a volume it may start on any of `nodes`, so each gets one. Pure. */
export function warmUpPods(own: PodSpec, workloads: readonly KubeObject[], nodes: readonly string[]): Pod[] {
  const pod = warmUpPod(own, workloads);
  if (claimsOf(own).length > 0 || nodes.length === 0) return [pod];
  return nodes
    .slice(0, MAX_NODES)
    .map((node) => ({ ...pod, spec: { ...pod.spec, affinity: preferring(node, own.affinity) } }));
}

/** Throws if no node can take a workload within `timeoutMs`. */
export async function warmUp(
  client: ApiClient,
  namespace: string,
  objects: readonly KubeObject[],
  timeoutMs: number,
): Promise<void> {
  const pods = client.resource<Pod>(PODS, namespace);
  const { items = [] } = (await ignoreForbidden(client.resource<Node>(NODES).list())) ?? {};
  const nodes = items.filter(isNodeReady).map(({ metadata }) => metadata.name);
  const hasEnded = (pod: Pod | undefined): true | undefined => pod === undefined || isPodTerminal(pod) || undefined;
  for (const workload of objects.filter(podSpecOf)) {
    let isPrepared = false;
    await copyEach(warmUpPods(podSpecOf(workload)!, objects, nodes), async (pod) => {
      const object = await pods.create(pod);
      try {
        await waitFor(client, { resource: PODS, object }, hasEnded, AbortSignal.timeout(timeoutMs));
        isPrepared = true;
      } catch (cause) {
        if (!hasCode(cause, "Timeout")) throw cause;
      } finally {
        await Promise.allSettled([pods.delete(object.metadata.name)]);
      }
    });
    if (!isPrepared)
      throw cliError("not-ready", `no node has received the images and volumes of ${workload.metadata.name} in time`, {
        fix: `see \`tri events -p ${namespace}\`, or raise --timeout; the Docker containers keep running`,
      });
  }
}
