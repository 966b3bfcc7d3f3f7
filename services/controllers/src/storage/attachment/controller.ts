import { hash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import {
  ATTACHED_VOLUME,
  CSIDRIVERS,
  NODES,
  type Node,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  VOLUMEATTACHMENTS,
  type VolumeAttachment,
  attachmentName,
  isPodTerminal,
  keyOf,
  requiresAttach,
  uniqueVolumeName,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { CachedResource } from "@trireme/controller";
import { claimNamesOf, foreignClaimProblem } from "@trireme/scheduling";
import {
  BY_CLAIM,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
  recordEvent,
} from "../../shared/context.ts";
import { isLost, volumeFenceIn } from "../../shared/failover.ts";
import { Freshness } from "../../shared/freshness.ts";
import { isShutDown, withKind } from "../../shared/ownership.ts";
import { type AttachAction, type AttachObserved, type VolumeUser, decideAttachments } from "./decide.ts";

/** Indexes by unique volume name. An attachment without the annotation is indexed by its PersistentVolume's name. */
const BY_VOLUME = "csi volume";
/** Warnings are repeated, since events expire. */
const WARNING_INTERVAL_MS = 60_000;

/** Maintains the VolumeAttachments that the attachers of CSI drivers execute. Its keys are unique volume names. */
export class AttachDetachController implements ReconcilerSpec {
  readonly name = "attachdetach";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly freshness: Freshness;

  constructor(context: ControllerContext) {
    this.context = context;
    this.freshness = new Freshness(context);
    context.caches.volumes.addIndex(BY_VOLUME, keysOfVolume);
    context.caches.nodes.addIndex(BY_VOLUME, keysOfNode);
    context.caches.attachments.addIndex(BY_VOLUME, ({ metadata, spec }) => [
      metadata.annotations?.[ATTACHED_VOLUME] ?? spec.source.persistentVolumeName ?? "",
    ]);
  }

  watch(enqueue: (key: string) => void): () => void {
    const { attachments, claims, drivers, nodes, pods, volumes } = this.context.caches;
    const add = (keys: readonly string[]): void => keys.forEach((key) => enqueue(key));
    const ofName = (name = ""): string[] => keysOfVolume(volumes.get("", name));
    const ofClaim = (claim: PersistentVolumeClaim | undefined): string[] => ofName(claim?.spec.volumeName);
    const ofAttachment = ({ metadata, spec }: VolumeAttachment): string[] => {
      const key = metadata.annotations?.[ATTACHED_VOLUME];
      return key === undefined ? ofName(spec.source.persistentVolumeName) : [key];
    };
    const addAll = (): void => add(volumes.list().flatMap(keysOfVolume));
    return combineSubscriptions(
      attachments.onChange(({ object }) => add(ofAttachment(object))),
      volumes.onChange(({ object, old }) => add([object, old].flatMap(keysOfVolume))),
      claims.onChange(({ object, old }) => add([object, old].flatMap(ofClaim))),
      drivers.onChange(addAll),
      pods.onChange(({ object, old = object }) => {
        for (const name of [object, old].flatMap(claimNamesOf))
          add(ofClaim(claims.get(object.metadata.namespace ?? "", name)));
      }),
      nodes.onChange(({ type, object, old }) => {
        // A lost node keeps its volumes until another node can take them.
        if (type === "added" || !isDeepStrictEqual(object.metadata.labels, old?.metadata.labels)) addAll();
        const own = attachments.list().filter(({ spec }) => spec.nodeName === object.metadata.name);
        add([...keysOfNode(object), ...keysOfNode(old), ...own.flatMap(ofAttachment)]);
      }),
    );
  }

  reconcile(key: string): Promise<Outcome | void> {
    return this.freshness.run(key, async () => {
      const observed = this.observe(key);
      const { actions, events } = decideAttachments(observed);
      if (actions.length > 0 && !this.freshness.allows(key, this.sourcesOf(observed))) return undefined;
      for (const action of actions) await this.act(key, action);
      for (const event of events) recordEvent(this.context.events, withKind(PODS, event.pod), event);
      return events.some(({ type }) => type === "Warning") ? { requeueAfterMs: WARNING_INTERVAL_MS } : undefined;
    });
  }

  /** Stale attachments or nodes could allow a second writer. Stale pods matter only where a detach may be forced. */
  private sourcesOf({ attachments, nodes, volumes }: AttachObserved): CachedResource[] {
    const { caches } = this.context;
    const names = [
      ...new Set([...nodes.map(({ metadata }) => metadata.name), ...attachments.map(({ spec }) => spec.nodeName)]),
    ];
    const sources = [
      { resource: VOLUMEATTACHMENTS, informer: caches.attachments },
      ...names.map((name) => ({ resource: NODES, informer: caches.nodes, name })),
    ];
    if (!names.some((name) => isLost(caches.nodes.get("", name)))) return sources;
    const pods = volumes.map(({ spec }) => ({
      resource: PODS,
      informer: caches.pods,
      namespace: spec.claimRef?.namespace,
    }));
    return [...sources, ...pods, { resource: CSIDRIVERS, informer: caches.drivers }];
  }

  private observe(name: string): AttachObserved {
    const { caches } = this.context;
    const volumes = caches.volumes.byIndex(BY_VOLUME, name);
    const users = volumes.flatMap((volume) => this.usersOf(volume));
    const attachments = [name, ...volumes.map(({ metadata }) => metadata.name)].flatMap((one) =>
      caches.attachments.byIndex(BY_VOLUME, one),
    );
    const nodeNames = new Set([
      ...users.map(({ pod }) => pod.spec.nodeName!),
      ...attachments.map(({ spec }) => spec.nodeName),
      ...caches.nodes.byIndex(BY_VOLUME, name).map(({ metadata }) => metadata.name),
    ]);
    const nodes = [...nodeNames].flatMap((node) => caches.nodes.get("", node) ?? []);
    return { name, volumes, drivers: caches.drivers.list(), users, attachments, nodes };
  }

  private usersOf(volume: PersistentVolume): VolumeUser[] {
    const { claims, drivers, pods } = this.context.caches;
    const { claimRef, csi } = volume.spec;
    const claim = claims.get(claimRef?.namespace ?? "", claimRef?.name ?? "");
    if (claim?.spec.volumeName !== volume.metadata.name || claim.metadata.uid !== claimRef?.uid) return [];
    if (!requiresAttach(drivers.get("", csi!.driver))) return [];
    return pods
      .byIndex(BY_CLAIM, keyOf(claim))
      .filter((pod) => pod.spec.nodeName && !isPodTerminal(pod) && !isShutDown(pod) && !foreignClaimProblem(pod, claim))
      .map((pod) => ({ pod, volume, isFencedByDetach: volumeFenceIn(this.context.caches, pod) === "pending" }));
  }

  private async act(key: string, action: AttachAction): Promise<void> {
    const { client, log } = this.context;
    const api = client.resource<VolumeAttachment>(VOLUMEATTACHMENTS);
    switch (action.type) {
      case "attach":
        await api.create(newAttachment(action.volume, action.node.metadata.name));
        return log.info("attaching volume", { volume: key, node: action.node.metadata.name });
      case "detach": {
        const { metadata, spec } = action.attachment;
        await ignoring("NotFound", api.delete(metadata.name, { preconditions: { uid: metadata.uid ?? "" } }));
        return log.info("detaching volume", { volume: key, node: spec.nodeName });
      }
      case "report": {
        const { node, isAttached } = action;
        const others = (node.status?.volumesAttached ?? []).filter(({ name }) => name !== key);
        const volumesAttached = isAttached ? [...others, { name: key, devicePath: "" }] : others;
        const status = { ...node.status, volumesAttached };
        await client.resource<Node>(NODES).updateStatus({ ...withKind(NODES, node), status });
      }
    }
  }
}

function newAttachment({ metadata, spec }: PersistentVolume, nodeName: string): VolumeAttachment {
  const csi = spec.csi!;
  return withKind(VOLUMEATTACHMENTS, {
    metadata: {
      name: attachmentName(csi, nodeName, (text) => hash("sha256", text)),
      annotations: { [ATTACHED_VOLUME]: uniqueVolumeName(csi) },
    },
    spec: { attacher: csi.driver, nodeName, source: { persistentVolumeName: metadata.name } },
  });
}

function keysOfVolume(volume: PersistentVolume | undefined): string[] {
  return volume?.spec.csi === undefined ? [] : [uniqueVolumeName(volume.spec.csi)];
}

/** A node writes its own status, so other names are ignored: they would match attachments by PersistentVolume. */
function keysOfNode(node: Node | undefined): string[] {
  const { volumesAttached = [], volumesInUse = [] } = node?.status ?? {};
  const names = new Set([...volumesAttached.map(({ name }) => name), ...volumesInUse]);
  return [...names].filter((name) => name.startsWith("kubernetes.io/csi/"));
}
