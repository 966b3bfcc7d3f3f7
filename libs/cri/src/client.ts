import { credentials } from "@grpc/grpc-js";
import { ContainersClient, ContainersService } from "@trireme/proto/containerd/services/containers/v1/containers";
import { ContentClient, type Status } from "@trireme/proto/containerd/services/content/v1/content";
import {
  AttachRequest,
  AuthConfig,
  ContainerFilter,
  CreateContainerRequest,
  ExecRequest,
  ImageServiceClient,
  LinuxContainerResources,
  PodSandboxConfig,
  PodSandboxFilter,
  RuntimeServiceClient,
} from "@trireme/proto/runtime/v1/api";
import type { ContainerConfig, ImageSpec } from "@trireme/proto/runtime/v1/api";
import { TasksClient, type ExecProcessRequest } from "@trireme/proto/containerd/services/tasks/v1/tasks";
import {
  type Call,
  type CallObserver,
  type Methods,
  READ_TIMEOUT_MS,
  type Unary,
  createCall,
  methodsOf,
} from "./call.ts";

/** A message whose fields are all optional; the encoder adds proto3 defaults. */
export type DeepPartial<T> = T extends Uint8Array | Date | bigint
  ? T
  : T extends readonly (infer U)[]
    ? readonly DeepPartial<U>[]
    : T extends object
      ? { [K in keyof T]?: DeepPartial<T[K]> | undefined }
      : T;

/** A layer that is being downloaded. Sizes are in bytes; `total` is 0 if unknown. */
export type Download = Pick<Status, "offset" | "total">;

/** Container runtime client, with one method per CRI call. All methods reject with a TriremeError. */
export type Cri = ReturnType<typeof sandboxOperations> &
  ReturnType<typeof containerOperations> &
  ReturnType<typeof taskOperations> &
  ReturnType<typeof imageOperations> & {
    listDownloads(): Promise<readonly Download[]>;
    editSpec(id: string, edit: (json: string) => string): Promise<void>;
    recordBytes(id: string): Promise<number>;
    close(): void;
  };

/** Timeout for sandbox and container operations. They run CNI plugins and runc, which can be slow under load. */
const OPERATION_TIMEOUT_MS = 120_000;
const PULL_TIMEOUT_MS = 900_000;
/** Lists of several hundred containers with annotations exceed gRPC's default of 4 MiB. */
const MAX_MESSAGE_BYTES = 16 * 1024 * 1024;

/**
 * Creates a client for the runtime's unix socket. It connects at the first call and reconnects when the runtime
 * restarts.
 */
export function createCri(options: { readonly socket: string; readonly observe?: CallObserver }): Cri {
  const address = `unix://${options.socket}`;
  const channel = {
    "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
    // containerd restarts within 150 ms; gRPC's default backoff of one second would delay the reconnect.
    "grpc.initial_reconnect_backoff_ms": 100,
    "grpc.max_reconnect_backoff_ms": 1000,
    "grpc.enable_channelz": 0,
  };
  const runtime = new RuntimeServiceClient(address, credentials.createInsecure(), channel);
  const images = new ImageServiceClient(address, credentials.createInsecure(), channel);
  const content = new ContentClient(address, credentials.createInsecure(), channel);
  const containers = new ContainersClient(address, credentials.createInsecure(), channel);
  const tasks = new TasksClient(address, credentials.createInsecure(), channel);
  const call = createCall(options.observe);
  return {
    ...sandboxOperations(call, methodsOf(runtime)),
    ...containerOperations(call, methodsOf(runtime)),
    ...taskOperations(call, methodsOf(tasks)),
    ...imageOperations(call, methodsOf(images)),
    /** Returns the progress, in bytes, of each layer that is being downloaded. */
    listDownloads: async () =>
      (await call("list_downloads", READ_TIMEOUT_MS, methodsOf(content)("listStatuses"), { filters: [] })).statuses,
    /** Changes the OCI specification of a container that has not started. It also applies to `exec`. */
    editSpec: async (id, edit) => {
      const { container } = await call("get_spec", READ_TIMEOUT_MS, methodsOf(containers)("get"), { id });
      const { typeUrl, value } = container!.spec!;
      const spec = { typeUrl, value: Buffer.from(edit(value.toString())) };
      const request = { container: { id, spec }, updateMask: ["spec"] };
      await call("update_spec", OPERATION_TIMEOUT_MS, methodsOf(containers)("update"), request);
    },
    /** Returns the size of containerd's record of a container: its labels, configuration and specification. */
    recordBytes: (id) => {
      const { path, requestSerialize } = ContainersService.get;
      const sizeOf = (bytes: Buffer): number => bytes.length;
      const get: Unary<{ id: string }, number> = (request, metadata, limits, done) =>
        containers.makeUnaryRequest(path, requestSerialize, sizeOf, request, metadata, limits, (error, bytes) =>
          done(error, bytes ?? 0),
        );
      return call("get_spec", READ_TIMEOUT_MS, get, { id });
    },
    close: () => {
      containers.close();
      tasks.close();
      runtime.close();
      images.close();
      content.close();
    },
  };
}

function sandboxOperations(call: Call, method: Methods<RuntimeServiceClient>) {
  return {
    version: () => call("version", READ_TIMEOUT_MS, method("version"), { version: "v1" }),
    /** `handlers` are the configured runtimes with their features. It is empty before containerd 2.0. */
    status: async () => {
      const response = await call("status", READ_TIMEOUT_MS, method("status"), { verbose: false });
      return { conditions: response.status?.conditions ?? [], handlers: response.runtimeHandlers };
    },
    /** Returns the folder in which containerd keeps the volatile files of CRI containers. */
    stateDirectory: async () => {
      const { info } = await call("status", READ_TIMEOUT_MS, method("status"), { verbose: true });
      return (JSON.parse(info["config"] ?? "") as { stateDir: string }).stateDir;
    },
    /** `runtimeHandler`: the name of a configured runtime, or "" for the default. */
    runPodSandbox: async (config: DeepPartial<PodSandboxConfig>, runtimeHandler: string) => {
      const request = { config: PodSandboxConfig.fromPartial(config as object), runtimeHandler };
      return (await call("run_podsandbox", OPERATION_TIMEOUT_MS, method("runPodSandbox"), request)).podSandboxId;
    },
    /** The stop and remove methods are idempotent: they succeed if the object does not exist. */
    stopPodSandbox: async (id: string) => {
      await call("stop_podsandbox", OPERATION_TIMEOUT_MS, method("stopPodSandbox"), { podSandboxId: id });
    },
    removePodSandbox: async (id: string) => {
      await call("remove_podsandbox", OPERATION_TIMEOUT_MS, method("removePodSandbox"), { podSandboxId: id });
    },
    podSandboxStatus: async (id: string) => {
      const request = { podSandboxId: id, verbose: false };
      const response = await call("podsandbox_status", READ_TIMEOUT_MS, method("podSandboxStatus"), request);
      return response.status!;
    },
    /**
     * Returns the IP of a sandbox, and the pid of its process. They are "" and 0 if it has none. containerd also reports
     * the interfaces that the CNI plugins have set up, by name.
     */
    podSandboxProcess: async (id: string) => {
      const request = { podSandboxId: id, verbose: true };
      const { info, status } = await call("podsandbox_status", READ_TIMEOUT_MS, method("podSandboxStatus"), request);
      const { pid = 0, cniResult } = JSON.parse(info["info"] ?? "{}") as SandboxInfo;
      return { ip: status?.network?.ip ?? "", pid, interfaces: cniResult?.Interfaces ?? {} };
    },
    listPodSandbox: async (filter?: DeepPartial<PodSandboxFilter>) => {
      const request = { filter: filter && PodSandboxFilter.fromPartial(filter as object) };
      return (await call("list_podsandbox", READ_TIMEOUT_MS, method("listPodSandbox"), request)).items;
    },
  };
}

/** The verbose status of a sandbox. `Sandbox` is the path of a network namespace, or empty for that of the node. */
interface SandboxInfo {
  readonly pid?: number;
  readonly cniResult?: { readonly Interfaces?: Readonly<Record<string, { Mac?: string; Sandbox?: string }>> } | null;
}

function containerOperations(call: Call, method: Methods<RuntimeServiceClient>) {
  return {
    createContainer: async (
      sandboxId: string,
      config: DeepPartial<ContainerConfig>,
      sandbox: DeepPartial<PodSandboxConfig>,
    ) => {
      const request = CreateContainerRequest.fromPartial({
        podSandboxId: sandboxId,
        config: config as object,
        sandboxConfig: sandbox as object,
      });
      return (await call("create_container", OPERATION_TIMEOUT_MS, method("createContainer"), request)).containerId;
    },
    startContainer: async (id: string) => {
      await call("start_container", OPERATION_TIMEOUT_MS, method("startContainer"), { containerId: id });
    },
    /** Changes the cgroup of a created or running container. Zero leaves a value unchanged, and -1 removes a limit. */
    updateContainerResources: async (id: string, resources: DeepPartial<LinuxContainerResources>) => {
      const request = {
        containerId: id,
        linux: LinuxContainerResources.fromPartial(resources as object),
        annotations: {},
      };
      await call("update_container", OPERATION_TIMEOUT_MS, method("updateContainerResources"), request);
    },
    stopContainer: async (id: string, graceSeconds: number) => {
      const request = { containerId: id, timeout: BigInt(Math.max(0, Math.ceil(graceSeconds))) };
      await call("stop_container", OPERATION_TIMEOUT_MS + graceSeconds * 1000, method("stopContainer"), request);
    },
    removeContainer: async (id: string) => {
      await call("remove_container", OPERATION_TIMEOUT_MS, method("removeContainer"), { containerId: id });
    },
    listContainers: async (filter?: DeepPartial<ContainerFilter>) => {
      const request = { filter: filter && ContainerFilter.fromPartial(filter as object) };
      return (await call("list_containers", READ_TIMEOUT_MS, method("listContainers"), request)).containers;
    },
    containerStatus: async (id: string) => {
      const request = { containerId: id, verbose: false };
      return (await call("container_status", READ_TIMEOUT_MS, method("containerStatus"), request)).status!;
    },
    /** Returns the runtime's own description of a container, as JSON. containerd includes the OCI specification. */
    containerInfo: async (id: string) => {
      const request = { containerId: id, verbose: true };
      return (await call("container_status", READ_TIMEOUT_MS, method("containerStatus"), request)).info["info"] ?? "{}";
    },
    execSync: (id: string, command: readonly string[], timeoutSeconds: number) => {
      const request = { containerId: id, cmd: [...command], timeout: BigInt(Math.ceil(timeoutSeconds)) };
      // The runtime enforces the timeout; this deadline covers a runtime that does not respond.
      return call("exec_sync", timeoutSeconds * 1000 + READ_TIMEOUT_MS, method("execSync"), request);
    },
    /** `exec`, `attach` and `portForward` return a URL on the runtime's streaming server. */
    exec: async (request: DeepPartial<ExecRequest>) =>
      (await call("exec", READ_TIMEOUT_MS, method("exec"), ExecRequest.fromPartial(request as object))).url,
    attach: async (request: DeepPartial<AttachRequest>) =>
      (await call("attach", READ_TIMEOUT_MS, method("attach"), AttachRequest.fromPartial(request as object))).url,
    portForward: async (sandboxId: string, ports: readonly number[]) => {
      const request = { podSandboxId: sandboxId, port: [...ports] };
      return (await call("port_forward", READ_TIMEOUT_MS, method("portForward"), request)).url;
    },
    reopenContainerLog: async (id: string) => {
      await call("reopen_container_log", READ_TIMEOUT_MS, method("reopenContainerLog"), { containerId: id });
    },
    containerStats: async (id: string) =>
      (await call("container_stats", READ_TIMEOUT_MS, method("containerStats"), { containerId: id })).stats,
    listContainerStats: async () =>
      (await call("list_container_stats", READ_TIMEOUT_MS, method("listContainerStats"), { filter: undefined })).stats,
  };
}

function taskOperations(call: Call, method: Methods<TasksClient>) {
  const controlsOf = (id: { containerId: string; execId: string }) => ({
    wait: async () => (await call("wait_process", Infinity, method("wait"), id)).exitStatus,
    resize: (width: number, height: number) =>
      call("resize_pty", READ_TIMEOUT_MS, method("resizePty"), { ...id, width, height }),
    closeInput: () => call("close_io", READ_TIMEOUT_MS, method("closeIo"), { ...id, stdin: true }),
  });
  return {
    /** Its methods throw NotFound once the runtime has handled the exit of the container. */
    mainProcess: (containerId: string) => controlsOf({ containerId, execId: "" }),
    /** Sends a signal to the main process of a container, and waits for its exit. Throws Timeout, or NotFound. */
    signalAndWait: async (containerId: string, signal: number, timeoutMs: number) => {
      const id = { containerId, execId: "" };
      await call("kill_process", READ_TIMEOUT_MS, method("kill"), { ...id, signal });
      await call("wait_process", timeoutMs, method("wait"), id);
    },
    /** Adds a process to a container, given its OCI specification as JSON. The caller must start and remove it. */
    addProcess: async (request: ExecProcessRequest, json: string) => {
      const spec = { typeUrl: "types.containerd.io/opencontainers/runtime-spec/1/Process", value: Buffer.from(json) };
      await call("add_process", READ_TIMEOUT_MS, method("exec"), { ...request, spec });
      const id = { containerId: request.containerId, execId: request.execId };
      return {
        start: () => call("start_process", OPERATION_TIMEOUT_MS, method("start"), id),
        ...controlsOf(id),
        kill: () => call("kill_process", READ_TIMEOUT_MS, method("kill"), { ...id, signal: 9 }),
        remove: () => call("delete_process", READ_TIMEOUT_MS, method("deleteProcess"), id),
      };
    },
  };
}

function imageOperations(call: Call, method: Methods<ImageServiceClient>) {
  const imageSpec = (name: string): ImageSpec => ({ image: name, annotations: {} });
  return {
    /** Returns the image's reference in the runtime. */
    pullImage: async (name: string, auth?: DeepPartial<AuthConfig>, signal?: AbortSignal) => {
      const request = {
        image: imageSpec(name),
        auth: auth && AuthConfig.fromPartial(auth as object),
        sandboxConfig: undefined,
      };
      return (await call("pull_image", PULL_TIMEOUT_MS, method("pullImage"), request, signal)).imageRef;
    },
    listImages: async () =>
      (await call("list_images", READ_TIMEOUT_MS, method("listImages"), { filter: undefined })).images,
    /** Returns undefined if the runtime does not have the image. */
    imageStatus: async (name: string) =>
      (await call("image_status", READ_TIMEOUT_MS, method("imageStatus"), { image: imageSpec(name), verbose: false }))
        .image,
    /** Returns the `USER` of an image as `user[:group]`, or "" if it has none. `imageStatus` omits the group. */
    imageUser: async (name: string) => {
      const request = { image: imageSpec(name), verbose: true };
      const { info } = await call("image_status", READ_TIMEOUT_MS, method("imageStatus"), request);
      const details = JSON.parse(info["info"] ?? "{}") as { imageSpec?: { config?: { User?: string } } };
      return details.imageSpec?.config?.User ?? "";
    },
    removeImage: async (name: string) => {
      await call("remove_image", OPERATION_TIMEOUT_MS, method("removeImage"), { image: imageSpec(name) });
    },
    imageFsInfo: async () => (await call("image_fs_info", READ_TIMEOUT_MS, method("imageFsInfo"), {})).imageFilesystems,
  };
}
