import { existsSync } from "node:fs";
import { join } from "node:path";
import { untilNextPeriod } from "@trireme/base";
import { findKubeletDir, shareKubeletDir } from "@trireme/machine";
import type { ClusterConnection } from "../cluster/cluster-connection.ts";
import { ApiConfigSource } from "../cluster/config-source.ts";
import { type CsiOptions, CsiPlugin } from "./csi/csi-plugin.ts";
import { NodeApi } from "./csi/node-api.ts";
import { DriverRegistry } from "./csi/registry.ts";
import { NfsPlugin } from "./mounted/nfs-plugin.ts";
import { Records } from "./mounted/records.ts";
import { ApiTokenSource } from "./volumes/tokens.ts";

const SYNC_MS = 1000;

interface VolumeManagerOptions extends Pick<CsiOptions, "isOrphan" | "clock" | "log"> {
  readonly node: string;
  readonly dir: string;
  readonly cluster: Pick<ClusterConnection, "client" | "events" | "informers" | "tls">;
}

/** Creates the plugins for NFS and CSI, and runs their background work. */
export class VolumeManager {
  readonly plugins: readonly [NfsPlugin, CsiPlugin];
  private readonly options: VolumeManagerOptions;
  private readonly drivers: DriverRegistry;
  private cancel: (() => void) | undefined;

  constructor(options: VolumeManagerOptions) {
    const { clock, dir, isOrphan, log, node } = options;
    const { client, events, informers } = options.cluster;
    const kubeletDir = findKubeletDir(dir);
    const shared = { kubeletDir, pods: () => informers.pods.list(), isOrphan, events, clock, log };
    const api = new NodeApi(client, node, () => informers.nodes.get("", node));
    this.options = options;
    this.drivers = new DriverRegistry({ ...shared, api });
    this.plugins = [
      new NfsPlugin({
        ...shared,
        mounts: new Records(join(dir, "nfs-mounts")),
        createKubeletDir: () => shareKubeletDir(dir, kubeletDir),
      }),
      new CsiPlugin({
        ...shared,
        mounts: new Records(join(dir, "csi-mounts")),
        volumes: new Records(join(dir, "csi-volumes")),
        drivers: this.drivers,
        api,
        client,
        config: new ApiConfigSource(client),
        tokens: new ApiTokenSource(client, clock, log, options.cluster.tls),
        cachedVolume: (name) => informers.volumes.get("", name),
      }),
    ];
  }

  start(): void {
    const { clock, dir, log } = this.options;
    // Until a pod of this node has used the directory, its sockets are those of a kubelet.
    const parts = existsSync(join(dir, "kubelet")) ? [this.drivers, ...this.plugins] : this.plugins;
    for (const part of parts) part.sync().catch((err: unknown) => log.error("failed to sync volumes", { err }));
    this.cancel = clock.after(untilNextPeriod(clock, SYNC_MS), () => this.start());
  }

  stop(): void {
    this.cancel?.();
  }
}
