import { hash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import {
  CSINODES,
  type CSINode,
  CSI_NODE_ID_ANNOTATION,
  type CsiVolumeId,
  NODES,
  type Node,
  VOLUMEATTACHMENTS,
  type VolumeAttachment,
  attachmentName,
  uniqueVolumeName,
} from "@trireme/api";
import { Semaphore, TriremeError, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { NodeGetInfoResponse } from "@trireme/proto/csi/v1/csi";

const MAX_INT32 = 2 ** 31 - 1;

/** Reads and writes this node's drivers and attachments in the API. */
export class NodeApi {
  private readonly client: Pick<ApiClient, "resource">;
  private readonly name: string;
  private readonly cached: () => Node | undefined;
  private readonly writes = new Semaphore(1);

  constructor(client: Pick<ApiClient, "resource">, name: string, cached: () => Node | undefined) {
    this.client = client;
    this.name = name;
    this.cached = cached;
  }

  /** Returns the drivers of the cached Node. */
  announced(): string[] | undefined {
    const node = this.cached();
    return node && Object.keys(nodeIdsOf(node));
  }

  /** Adds a driver to the Node and the CSINode, or removes it without `info`. Topology labels stay, as in kubelet. */
  announce(driver: string, info: NodeGetInfoResponse | undefined): Promise<void> {
    const nodes = this.client.resource<Node>(NODES);
    return this.writes.run(async () => {
      const node = await nodes.get(this.name);
      const labels = info?.accessibleTopology?.segments ?? {};
      for (const [key, value] of Object.entries(labels)) {
        const present = node.metadata.labels?.[key] ?? value;
        if (present === value) continue;
        throw new TriremeError(
          "Invalid",
          `driver ${driver} reports ${key}=${value}, but the node's label is "${present}"`,
        );
      }
      // The annotation is written first and removed last, so it covers each driver of the CSINode.
      if (info === undefined) await this.writeCsiNode(node, driver, undefined);
      const ids = JSON.stringify({ ...nodeIdsOf(node), [driver]: info?.nodeId });
      const annotations = { [CSI_NODE_ID_ANNOTATION]: ids === "{}" ? null : ids };
      await nodes.patch(this.name, { type: "merge", body: { metadata: { annotations, labels } } });
      if (info !== undefined) await this.writeCsiNode(node, driver, info);
    });
  }

  /** Whether the Node lists the volume as attached. Undefined until the Node is cached. */
  isAttached(volume: CsiVolumeId, node = this.cached()): boolean | undefined {
    return node && (node.status?.volumesAttached ?? []).some(({ name }) => name === uniqueVolumeName(volume));
  }

  /** Returns the volume's attachment to this node, unless it is incomplete or being deleted. */
  async attachmentOf(volume: CsiVolumeId): Promise<VolumeAttachment | undefined> {
    const name = attachmentName(volume, this.name, (text) => hash("sha256", text));
    // A node may only read attachments that exist.
    const found = await ignoring(
      ["NotFound", "Forbidden"],
      this.client.resource<VolumeAttachment>(VOLUMEATTACHMENTS).get(name),
    );
    return found?.status?.attached && found.metadata.deletionTimestamp === undefined ? found : undefined;
  }

  /** Whether the cached Node has other volumes in use than these. */
  isOutdated(inUse: readonly string[]): boolean {
    const node = this.cached();
    return node !== undefined && !isDeepStrictEqual(node.status?.volumesInUse ?? [], inUse);
  }

  /** Commits `status.volumesInUse` and returns the Node. The precondition keeps a delayed write from undoing a later one. */
  reportInUse(inUse: () => string[]): Promise<Node> {
    const nodes = this.client.resource<Node>(NODES);
    return this.writes.run(async () => {
      const node = await nodes.get(this.name);
      if (isDeepStrictEqual(node.status?.volumesInUse ?? [], inUse())) return node;
      return nodes.updateStatus({ ...node, status: { ...node.status, volumesInUse: inUse() } });
    });
  }

  private async writeCsiNode(node: Node, driver: string, info: NodeGetInfoResponse | undefined): Promise<void> {
    const { name, uid = "" } = node.metadata;
    const api = this.client.resource<CSINode>(CSINODES);
    const ownerReferences = [{ apiVersion: "v1", kind: "Node", name, uid }];
    const empty = {
      apiVersion: "storage.k8s.io/v1",
      kind: "CSINode",
      metadata: { name, ownerReferences },
      spec: { drivers: [] },
    };
    let current = (await ignoring("NotFound", api.get(name))) ?? (await api.create(empty));
    const write = async (drivers: CSINode["spec"]["drivers"]): Promise<void> => {
      current = await api.update({ ...current, metadata: { ...current.metadata, ownerReferences }, spec: { drivers } });
    };
    const drivers = current.spec.drivers ?? [];
    const others = drivers.filter((one) => one.name !== driver);
    const old = drivers.find((one) => one.name === driver);
    const entry = info && entryOf(driver, info);
    // An entry is immutable.
    if (old && !isDeepStrictEqual({ ...old, topologyKeys: old.topologyKeys ?? [] }, entry)) await write(others);
    if (entry) await write([...others, entry]);
  }
}

function entryOf(name: string, info: NodeGetInfoResponse): CSINode["spec"]["drivers"][number] {
  const count = Math.min(Number(info.maxVolumesPerNode), MAX_INT32);
  const topologyKeys = Object.keys(info.accessibleTopology?.segments ?? {}).toSorted();
  return { name, nodeID: info.nodeId, topologyKeys, ...(count > 0 && { allocatable: { count } }) };
}

function nodeIdsOf({ metadata }: Node): Record<string, string> {
  return JSON.parse(metadata.annotations?.[CSI_NODE_ID_ANNOTATION] ?? "{}") as Record<string, string>;
}
