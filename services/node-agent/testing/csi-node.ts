/** A node for tests of CSI: a driver on real sockets that makes bind mounts, an API in memory, and agents that can die. */
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { Server, ServerCredentials, type UntypedServiceImplementation, type handleUnaryCall } from "@grpc/grpc-js";
import {
  type CSIDriver,
  type Node,
  type PersistentVolume,
  type Pod,
  type Resource,
  attachmentName,
  uniqueVolumeName,
} from "@trireme/api";
import { ManualClock, TriremeError, isRecord } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { mapKubeletPath, mountsBelow } from "@trireme/machine";
import {
  type NodePublishVolumeRequest,
  NodeService,
  type NodeServiceCapability_RPC_Type,
} from "@trireme/proto/csi/v1/csi";
import { RegistrationService } from "@trireme/proto/pluginregistration/api";
import { silentLogger as log } from "@trireme/telemetry";
import { CsiPlugin } from "../src/storage/csi/csi-plugin.ts";
import { NodeApi } from "../src/storage/csi/node-api.ts";
import { DriverRegistry } from "../src/storage/csi/registry.ts";
import { Records } from "../src/storage/mounted/records.ts";
import type { VolumeRequest } from "../src/storage/volumes/plugin.ts";

const CSI = { driver: "test", volumeHandle: "v1" };
const ATTACHMENT = `VolumeAttachment/${attachmentName(CSI, "n1", (text) => hash("sha256", text))}`;
type Handler = (request: NodePublishVolumeRequest) => unknown;
/** Surrounds an effect of the agent. */
type Step = <T>(name: string, effect: () => T) => Promise<Awaited<T>>;

export interface TestAgent {
  readonly csi: CsiPlugin;
  /** Runs all background tasks once. */
  sync(): Promise<void>;
  /** Stops the agent for good at the `count`th boundary of an effect from now. Resolves with its name. */
  killAt(count: number): Promise<string>;
}

export class CsiNode {
  readonly dir = realpathSync(mkdtempSync(join(tmpdir(), "trireme-csi-")));
  readonly kubeletDir = join(this.dir, "kubelet");
  readonly data = join(this.dir, "data");
  readonly clock = new ManualClock();
  readonly objects = new Map<string, unknown>();
  readonly pods = new Map<string, Pod>();
  readonly calls: { readonly name: string; readonly request: object }[] = [];
  readonly events: string[] = [];
  /** The steps after which the attached volume was mounted but not in `volumesInUse`. */
  readonly violations: string[] = [];
  capabilities: NodeServiceCapability_RPC_Type[] = [1];
  /** Replaces methods of the driver. */
  overrides: Partial<Record<keyof typeof NodeService, Handler>> = {};
  isApiDown = false;
  private readonly server = new Server();
  private step!: Step;

  readonly handlers = {
    getInfo: () => ({ type: "CSIPlugin", name: "test", endpoint: "", supportedVersions: ["1.0.0"] }),
    nodeGetInfo: () => ({ nodeId: "id", maxVolumesPerNode: 3n, accessibleTopology: { segments: { zone: "a" } } }),
    nodeGetCapabilities: () => ({ capabilities: this.capabilities.map((type) => ({ rpc: { type } })) }),
    nodeStageVolume: (request) => this.bind(this.data, request.stagingTargetPath),
    nodeUnstageVolume: (request) => this.unbind(request.stagingTargetPath),
    nodePublishVolume: (request) => this.bind(request.stagingTargetPath || this.data, request.targetPath),
    nodeUnpublishVolume: (request) => this.unbind(request.targetPath),
    nodeExpandVolume: () => ({ capacityBytes: 0n }),
  } satisfies Record<string, Handler>;

  async start(): Promise<this> {
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=1m", "--make-private", "tmpfs", this.dir]);
    for (const dir of [this.data, join(this.kubeletDir, "plugins_registry")]) mkdirSync(dir, { recursive: true });
    writeFileSync(join(this.data, "file"), "precious");
    const capacity = { storage: "1Gi" };
    this.patch("Node/n1", { metadata: { name: "n1", uid: "n" } });
    this.patch("PersistentVolume/pv", {
      metadata: { name: "pv" },
      spec: { csi: CSI, capacity, accessModes: ["ReadWriteOnce"] },
    });
    this.patch("PersistentVolumeClaim/claim", { metadata: { name: "claim" }, spec: {}, status: { capacity } });
    this.attach("first");
    const service = { ...NodeService, ...RegistrationService };
    const methods: UntypedServiceImplementation = Object.fromEntries(
      Object.keys(service).map((name) => [name, this.serve(name)]),
    );
    this.server.addService(service, methods);
    const socket = `unix:${this.kubeletDir}/plugins_registry/test.sock`;
    await promisify(this.server.bindAsync.bind(this.server))(socket, ServerCredentials.createInsecure());
    return this;
  }

  close(): void {
    this.server.forceShutdown();
    execFileSync("umount", ["--lazy", this.dir]);
    rmdirSync(this.dir);
  }

  get node(): Node {
    return this.objects.get("Node/n1") as Node;
  }

  get state(): { mounts: number; inUse: number; data: string } {
    const data = readFileSync(join(this.data, "file"), "utf8");
    return { mounts: mountsBelow(this.kubeletDir).length, inUse: this.node.status?.volumesInUse?.length ?? 0, data };
  }

  patch(key: string, body: unknown): unknown {
    return this.objects.set(key, merged(this.objects.get(key), body)).get(key);
  }

  setDriver(spec: CSIDriver["spec"]): void {
    this.patch("CSIDriver/test", { spec });
  }

  /** Attaches the volume with an attachment of this uid, or detaches it. */
  attach(uid: string | undefined): void {
    this.patch("Node/n1", { status: { volumesAttached: uid ? [{ name: uniqueVolumeName(CSI) }] : [] } });
    if (uid)
      this.patch(ATTACHMENT, { metadata: { uid }, status: { attached: true, attachmentMetadata: { device: uid } } });
    else this.objects.delete(ATTACHMENT);
  }

  /** Creates a pod, and returns the request for its first volume. */
  addPod(uid: string, spec: Partial<Pod["spec"]> = {}): VolumeRequest {
    const { volumes = [{ name: "data", persistentVolumeClaim: { claimName: "claim" } }] } = spec;
    const pod = { metadata: { name: uid, namespace: "ns", uid }, spec: { containers: [], ...spec, volumes } };
    this.pods.set(uid, pod);
    return { pod, volume: volumes[0]!, persistent: volumes[0]!.csi ? undefined : this.volume(), readOnly: false };
  }

  /** Starts an agent that has only the files of its predecessors. */
  async startAgent(): Promise<TestAgent> {
    const { clock, dir, kubeletDir } = this;
    const killed = Promise.withResolvers<string>();
    let left = Infinity;
    const boundary = async (name: string): Promise<void> => {
      if (--left > 0) return;
      killed.resolve(name);
      await new Promise(() => undefined);
    };
    const step: Step = async <T>(name: string, effect: () => T): Promise<Awaited<T>> => {
      await boundary(`before ${name}`);
      const result = await effect();
      if (this.state.mounts > 0 && this.state.inUse === 0 && !this.objects.has("CSIDriver/test"))
        this.violations.push(name);
      await boundary(`after ${name}`);
      return result;
    };
    class SteppedRecords<T extends object> extends Records<T> {
      override set = (key: string, value: T): Promise<void> => step("record write", () => super.set(key, value));
      override delete = (key: string): Promise<void> => step("record removal", () => super.delete(key));
    }
    this.step = step;
    const client = this.client(step);
    const api = new NodeApi(client, "n1", () => this.node);
    const drivers = new DriverRegistry({ kubeletDir, api, clock, log });
    const record = (_: unknown, reason: string, message: string): void =>
      void this.events.push(`${reason}: ${message}`);
    const csi = new CsiPlugin({
      mounts: new SteppedRecords(join(dir, "records/mounts")),
      volumes: new SteppedRecords(join(dir, "records/volumes")),
      config: { get: async (_, namespace, name) => new Map([["key", Buffer.from(`${namespace}/${name}`)]]) },
      tokens: { issue: async (_, { audience }) => ({ token: `for ${audience}`, issuedMs: 0, expiresMs: 0 }) },
      cachedVolume: () => this.volume(),
      pods: () => [...this.pods.values()],
      isOrphan: (uid) => !this.pods.has(uid),
      events: { normal: record, warning: record },
      kubeletDir,
      api,
      client,
      drivers,
      clock,
      log,
    });
    await drivers.sync();
    return {
      csi,
      sync: () => drivers.sync().then(() => csi.sync()),
      killAt(count) {
        left = count;
        return killed.promise;
      },
    };
  }

  private volume(): PersistentVolume {
    return this.objects.get("PersistentVolume/pv") as PersistentVolume;
  }

  private serve(name: string): handleUnaryCall<NodePublishVolumeRequest, unknown> {
    return ({ request }, respond) => {
      const handlers: Record<string, Handler> = { ...this.handlers, ...this.overrides };
      this.calls.push({ name, request });
      this.step(name, () => handlers[name]?.(request)).then((response) => respond(null, response ?? {}), respond);
    };
  }

  private client(step: Step): Pick<ApiClient, "resource"> {
    const resource = ({ kind }: Resource): object => {
      const patch = (name: string, { body }: { body: unknown }): unknown =>
        step(`${kind} write`, () => this.patch(`${kind}/${name}`, body));
      const update = (body: Node): unknown => patch(body.metadata.name, { body });
      const get = async (name: string): Promise<unknown> => {
        if (this.isApiDown) throw new TriremeError("ServiceUnavailable", "no apiserver available");
        return this.objects.get(`${kind}/${name}`) ?? Promise.reject(new TriremeError("NotFound", name));
      };
      return { get, patch, update, create: update, updateStatus: update };
    };
    return { resource } as Pick<ApiClient, "resource">;
  }

  private bind(source: string, target: string): void {
    const from = mapKubeletPath(source, this.kubeletDir);
    const to = mapKubeletPath(target, this.kubeletDir);
    if (!mountsBelow(this.dir).includes(to)) execFileSync("mount", ["-o", "bind,X-mount.mkdir", from, to]);
  }

  private unbind(target: string): void {
    const path = mapKubeletPath(target, this.kubeletDir);
    if (mountsBelow(this.dir).includes(path)) execFileSync("umount", [path]);
  }
}

/** Applies a JSON merge patch. */
function merged(target: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return patch;
  const out: Record<string, unknown> = isRecord(target) ? { ...target } : {};
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete out[key];
    else out[key] = merged(out[key], value);
  }
  return out;
}
