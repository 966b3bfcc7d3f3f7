import {
  HOSTNAME_LABEL,
  INGRESSCLASSES,
  INGRESSES,
  type Ingress,
  type IngressClass,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type Pod,
  type ReferencedKind,
  referenceKey,
  referencesOf,
} from "@trireme/api";
import { managedIngresses, parseIngressOptions } from "@trireme/extensions";
import type { StoredEvent } from "../../request/stored-object.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";

/** Objects referenced by a node's pods and its ingress proxy. */
export interface NodeReferences {
  isReferenced(node: string, kind: ReferencedKind, namespace: string, name: string): boolean;
  /** Returns the claim that a volume is bound to. */
  claimOf(volume: string): { readonly namespace: string; readonly name: string } | undefined;
  /** Whether the node hosts a bound PersistentVolume, and therefore needs the backup credentials. */
  hasVolume(node: string): boolean;
}

/** Maintains {@link NodeReferences} from the watch cache. */
export class NodeGraph implements NodeReferences {
  private readonly cache: WatchCache;
  /** Per node, the number of its pods that reference each key. */
  private byNode = new Map<string, Map<string, number>>();

  constructor(cache: WatchCache) {
    this.cache = cache;
    cache.subscribe(PODS, { onEvent: (event) => this.onEvent(event), onReset: () => this.rebuild() });
    this.rebuild();
  }

  isReferenced(node: string, kind: ReferencedKind, namespace: string, name: string): boolean {
    const isOfPod = this.byNode.get(node)?.has(referenceKey(kind, namespace, name)) ?? false;
    return isOfPod || (kind === "secrets" && this.isOfIngress(namespace, name));
  }

  claimOf(volume: string): { readonly namespace: string; readonly name: string } | undefined {
    const found = this.cache.of(PERSISTENTVOLUMES).get(volume)?.object as PersistentVolume | undefined;
    const { namespace, name } = found?.spec?.claimRef ?? {};
    return namespace === undefined || name === undefined ? undefined : { namespace, name };
  }

  hasVolume(node: string): boolean {
    return [...this.cache.of(PERSISTENTVOLUMES).range("")].some(({ object }) => {
      const { metadata, spec } = object as PersistentVolume;
      return metadata.labels?.[HOSTNAME_LABEL] === node && spec.claimRef?.uid !== undefined;
    });
  }

  /** Whether this Secret has the certificate or the users of a managed Ingress, which every node's ingress proxy must read. */
  private isOfIngress(namespace: string, name: string): boolean {
    const all = [...this.cache.of(INGRESSES).range(`${namespace}/`)].map(({ object }) => object as Ingress);
    const users = all.filter(
      ({ metadata, spec }) =>
        spec?.tls?.some(({ secretName }) => secretName === name) ||
        parseIngressOptions(metadata.annotations).options.authSecret === name,
    );
    if (users.length === 0) return false;
    const classes = [...this.cache.of(INGRESSCLASSES).range("")].map(({ object }) => object as IngressClass);
    return managedIngresses(users, classes).length > 0;
  }

  private onEvent({ previous, current }: StoredEvent): void {
    if (previous !== undefined) this.count(previous.object as Pod, -1);
    if (current !== undefined) this.count(current.object as Pod, 1);
  }

  private rebuild(): void {
    this.byNode = new Map();
    for (const { object } of this.cache.of(PODS).range("")) this.count(object as Pod, 1);
  }

  private count(pod: Pod, by: 1 | -1): void {
    const node = pod.spec?.nodeName;
    if (node === undefined || node === "") return;
    const counts = this.byNode.get(node) ?? new Map<string, number>();
    this.byNode.set(node, counts);
    for (const key of referencesOf(pod)) {
      const now = (counts.get(key) ?? 0) + by;
      if (now === 0) counts.delete(key);
      else counts.set(key, now);
    }
    if (counts.size === 0) this.byNode.delete(node);
  }
}
