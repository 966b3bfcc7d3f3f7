import { type Ipv4, type Pod, isPodTerminal } from "@trireme/api";
import { parseIpv4 } from "@trireme/api";

/** Returns the address of a pod in the pod network, or undefined without one. Ended pods have released theirs. */
export function podAddress(pod: Pod): Ipv4 | undefined {
  return pod.spec.hostNetwork === true || isPodTerminal(pod) ? undefined : parseIpv4(pod.status?.podIP);
}

/** Returns the pods by address. On a conflict the newer pod wins: the older one has not been deleted yet. */
export function byAddress(pods: readonly Pod[]): Map<Ipv4, Pod> {
  const out = new Map<Ipv4, Pod>();
  for (const pod of pods) {
    const address = podAddress(pod);
    if (address === undefined) continue;
    const known = out.get(address);
    if (known === undefined || createdAt(known) <= createdAt(pod)) out.set(address, pod);
  }
  return out;
}

const createdAt = ({ metadata }: Pod): string => metadata.creationTimestamp ?? "";

/**
 * The pods of this node by address. A pod keeps its address until another pod has it, since the containers of a pod that
 * was deleted without a grace period may still run. So there are at most as many as the node has addresses.
 */
export class LocalPods {
  private readonly pods = new Map<Ipv4, Pod>();

  /** Adds a pod whose sandbox has this address. */
  start(pod: Pod, address: Ipv4): void {
    this.pods.set(address, pod);
  }

  /** Updates the pods from the API, which may have an older address. */
  update(current: readonly Pod[]): void {
    const byUid = new Map(current.map((pod) => [pod.metadata.uid, pod]));
    for (const [address, { metadata }] of this.pods) {
      const pod = byUid.get(metadata.uid);
      if (pod !== undefined) this.pods.set(address, pod);
    }
    for (const [address, pod] of byAddress(current)) {
      const owner = this.pods.get(address);
      if (owner === undefined || !byUid.has(owner.metadata.uid)) this.pods.set(address, pod);
    }
  }

  all(): ReadonlyMap<Ipv4, Pod> {
    return this.pods;
  }

  /** Returns the pods that exist in the API and have not ended. */
  running(current: readonly Pod[]): [Ipv4, Pod][] {
    const uids = new Set(current.filter((pod) => !isPodTerminal(pod)).map(({ metadata }) => metadata.uid));
    return [...this.pods].filter(([, { metadata }]) => uids.has(metadata.uid));
  }
}
