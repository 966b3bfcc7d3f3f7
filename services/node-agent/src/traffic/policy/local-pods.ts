import { type Ipv4, type Pod, isPodTerminal } from "@trireme/api";
import { parseIpv4 } from "@trireme/api";

/** Returns the pod's IP, if assigned. Undefined for host-network pods and terminal pods. */
export function podAddress(pod: Pod): Ipv4 | undefined {
  return pod.spec.hostNetwork === true || isPodTerminal(pod) ? undefined : parseIpv4(pod.status?.podIP);
}

/** Indexes pods by IP. On a conflict the newer pod wins, since the older one is just awaiting deletion. */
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

export type OnAssigned = (address: Ipv4, namespace: string) => void;

/**
 * Local pods by IP. An entry stays until its IP is reused, since the containers of a force-deleted pod may still be
 * running. The size of the pod CIDR therefore bounds the map.
 */
export class LocalPods {
  private readonly pods = new Map<Ipv4, Pod>();
  private readonly onAssigned: OnAssigned | undefined;

  constructor(onAssigned?: OnAssigned) {
    this.onAssigned = onAssigned;
  }

  /** Records the IP assigned to a pod's sandbox. */
  start(pod: Pod, address: Ipv4): void {
    this.pods.set(address, pod);
    this.onAssigned?.(address, pod.metadata.namespace ?? "");
  }

  /** Refreshes the pods from the API. Keeps the locally recorded IPs, since `status.podIP` may be stale. */
  update(current: readonly Pod[]): void {
    const byUid = new Map(current.map((pod) => [pod.metadata.uid, pod]));
    for (const [address, { metadata }] of this.pods) {
      const pod = byUid.get(metadata.uid);
      if (pod !== undefined) this.pods.set(address, pod);
    }
    for (const [address, pod] of byAddress(current)) {
      const owner = this.pods.get(address);
      if (owner === undefined || !byUid.has(owner.metadata.uid)) this.start(pod, address);
    }
  }

  all(): ReadonlyMap<Ipv4, Pod> {
    return this.pods;
  }

  /** Returns the non-terminal pods that still exist in the API. */
  running(current: readonly Pod[]): [Ipv4, Pod][] {
    const uids = new Set(current.filter((pod) => !isPodTerminal(pod)).map(({ metadata }) => metadata.uid));
    return [...this.pods].filter(([, { metadata }]) => uids.has(metadata.uid));
  }
}
