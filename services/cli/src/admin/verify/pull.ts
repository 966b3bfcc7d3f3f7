/** A pull of one image by each node. */
import { PODS, type Pod, parseIpv4 } from "@trireme/api";
import { pollUntil } from "@trireme/base";
import { registryOf } from "@trireme/contracts";
import { hasPublicAddress } from "../../shared/addresses/encryption.ts";
import { type CheckResult, fail, ok, skip, waive } from "../../shared/doctor/result.ts";
import { type Cluster, readyNodes } from "./cluster.ts";
import { CONTAINER, ON_ANY_NODE, PROJECT, stateOf } from "./project.ts";

const CHECK = "pull";
const PULL = { intervalMs: 500, timeoutMs: 180_000 };
const FAILED = ["ErrImagePull", "ImagePullBackOff", "InvalidImageName"];

/** Whether a registry is certain to be within the private network. A name may resolve to any address. */
export function isInside(image: string): boolean {
  const address = parseIpv4(registryOf(image).split(":")[0]);
  return address !== undefined && !hasPublicAddress([address]);
}

export async function checkPull(cluster: Cluster, image: string, isOffline: boolean): Promise<CheckResult[]> {
  if (isOffline && !isInside(image))
    return [waive(CHECK, `offline, so ${registryOf(image)} was not contacted; --image may name a private IP address`)];
  const pods = await Promise.all(readyNodes(cluster).map((node, index) => pullOn(cluster, node, image, index)));
  const failed = pods.filter((pod) => !imageIdOf(pod));
  if (failed.length > 0) {
    const nodes = failed.map(({ spec }) => spec.nodeName).join(", ");
    const remedy =
      `the nodes need DNS, and access to ${registryOf(image)} through your provider's firewall or a mirror (setting\n` +
      "images.registries). To check the registry that you use, name one of its public images with --image";
    return [fail(CHECK, `${nodes} cannot pull ${image}: ${stateOf(failed[0])}`, remedy)];
  }
  // Only a pull creates a name with a digest.
  if (!pods.every((pod) => imageIdOf(pod)?.includes("@")))
    return [skip(CHECK, `${image} is built in or was pushed, so no registry was contacted`)];
  return [ok(CHECK, `each node has pulled ${image}`)];
}

const imageIdOf = ({ status }: Pod): string | undefined => status?.containerStatuses?.[0]?.imageID;

/** Returns the pod once its pull has ended or timed out. Its command does not exist, so nothing of the image runs. */
async function pullOn({ client, signal }: Cluster, nodeName: string, image: string, index: number): Promise<Pod> {
  const pods = client.resource<Pod>(PODS, PROJECT);
  const name = `pull-${index}`;
  const container = { ...CONTAINER, image, imagePullPolicy: "Always" as const, command: [`/${PROJECT}`] };
  let pod = await pods.create({
    metadata: { name },
    spec: { ...ON_ANY_NODE, nodeName, restartPolicy: "Never", containers: [container] },
  });
  const hasEnded = async (): Promise<boolean> => {
    pod = await pods.get(name);
    return Boolean(imageIdOf(pod)) || FAILED.includes(pod.status?.containerStatuses?.[0]?.state?.waiting?.reason ?? "");
  };
  await pollUntil(hasEnded, { ...PULL, signal });
  // The node would repeat a failed pull, which counts against a rate limit.
  await pods.delete(name);
  return pod;
}
