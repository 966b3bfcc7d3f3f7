import {
  INGRESSCLASSES,
  INGRESSES,
  type Ingress,
  type IngressClass,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type ReferencedKind,
  VOLUMEATTACHMENTS,
  type VolumeAttachment,
  referenceKey,
  referencesOf,
} from "@trireme/api";
import { ingressSecrets, isSharedSecret, managedIngresses } from "@trireme/contracts";
import type { StoredObject } from "../../request/stored-object.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";

/** Objects referenced by a node's pods and its ingress proxy. */
export interface NodeReferences {
  isReferenced(node: string, kind: ReferencedKind, namespace: string, name: string): boolean;
  nodeOfAttachment(name: string): string | undefined;
}

interface PodReferences {
  readonly node: string;
  readonly keys: readonly string[];
}

/** Maintains {@link NodeReferences} from the watch cache. */
export class NodeGraph implements NodeReferences {
  private readonly cache: WatchCache;
  /** Per node, the number of its pods that reference each key. */
  private byNode = new Map<string, Map<string, number>>();

  /** The references of each bound pod, by path. Saves decoding its previous state. */
  private byPod = new Map<string, PodReferences>();

  constructor(cache: WatchCache) {
    this.cache = cache;
    cache.subscribe(PODS, {
      onEvent: ({ path, current }) => this.update(path, current),
      onReset: () => this.rebuild(),
    });
    this.rebuild();
  }

  isReferenced(node: string, kind: ReferencedKind, namespace: string, name: string): boolean {
    const isOfPod = this.byNode.get(node)?.has(referenceKey(kind, namespace, name)) ?? false;
    return (
      isOfPod || (kind === "secrets" && (this.isOfIngress(namespace, name) || this.isOfVolume(node, namespace, name)))
    );
  }

  nodeOfAttachment(name: string): string | undefined {
    return (this.cache.of(VOLUMEATTACHMENTS).get(name)?.object as VolumeAttachment | undefined)?.spec.nodeName;
  }

  /** Whether the node passes this Secret to a CSI driver for a volume of its pods. Controllers' Secrets are excluded. */
  private isOfVolume(node: string, namespace: string, name: string): boolean {
    const prefix = "persistentvolumeclaims/";
    return [...(this.byNode.get(node)?.keys() ?? [])].some((key) => {
      if (!key.startsWith(prefix)) return false;
      const stored = this.cache.of(PERSISTENTVOLUMECLAIMS).get(key.slice(prefix.length));
      const claim = stored?.object as PersistentVolumeClaim | undefined;
      if (!claim?.spec.volumeName) return false;
      const volume = this.cache.of(PERSISTENTVOLUMES).get(claim.spec.volumeName)?.object as
        | PersistentVolume
        | undefined;
      const { claimRef, csi } = volume?.spec ?? {};
      // A tenant can name any volume in a claim.
      if (csi === undefined || claimRef?.uid !== claim.metadata.uid) return false;
      const secrets = [csi.nodeStageSecretRef, csi.nodePublishSecretRef, csi.nodeExpandSecretRef];
      return secrets.some((one) => one?.namespace === namespace && one.name === name);
    });
  }

  /** Whether this Secret has the certificate or the users of a managed Ingress, which every node's ingress proxy must read. */
  private isOfIngress(namespace: string, name: string): boolean {
    if (isSharedSecret(namespace, name)) return true;
    const all = [...this.cache.of(INGRESSES).range(`${namespace}/`)].map(({ object }) => object as Ingress);
    const users = all.filter((one) => ingressSecrets(one).includes(name));
    if (users.length === 0) return false;
    const classes = [...this.cache.of(INGRESSCLASSES).range("")].map(({ object }) => object as IngressClass);
    return managedIngresses(users, classes).length > 0;
  }

  private update(path: string, state: StoredObject | undefined): void {
    const before = this.byPod.get(path);
    if (before !== undefined) this.count(before, -1);
    const pod = state?.object as Pod | undefined;
    if (!pod?.spec?.nodeName) return void this.byPod.delete(path);
    const references = { node: pod.spec.nodeName, keys: [...referencesOf(pod)] };
    this.byPod.set(path, references);
    this.count(references, 1);
  }

  private rebuild(): void {
    this.byNode = new Map();
    this.byPod = new Map();
    for (const state of this.cache.of(PODS).range("")) this.update(state.path, state);
  }

  private count({ node, keys }: PodReferences, by: 1 | -1): void {
    const counts = this.byNode.get(node) ?? new Map<string, number>();
    this.byNode.set(node, counts);
    for (const key of keys) {
      const now = (counts.get(key) ?? 0) + by;
      if (now === 0) counts.delete(key);
      else counts.set(key, now);
    }
    if (counts.size === 0) this.byNode.delete(node);
  }
}
