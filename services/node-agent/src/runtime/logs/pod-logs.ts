import { access } from "node:fs/promises";
import { join } from "node:path";
import { type Pod, containersOf } from "@trireme/api";
import { type Clock, TriremeError } from "@trireme/base";
import type { LogsRequest } from "@trireme/proto/trireme/node/v1/node";
import type { ContainerFact } from "../../model/facts.ts";
import type { PodHost } from "../pod-host.ts";
import type { RuntimeIndex } from "../runtime-index.ts";
import { type LogOptions, readLog } from "./log-reader.ts";

/** How often to check that the container is still running while following its log. */
const CHECK_MS = 1000;

export interface PodLogsOptions {
  readonly host: PodHost;
  readonly index: RuntimeIndex;
  readonly pods: { get(namespace: string, name: string): Pod | undefined };
  readonly clock: Clock;
}

/** Streams container logs. */
export class PodLogs {
  private readonly options: PodLogsOptions;

  constructor(options: PodLogsOptions) {
    this.options = options;
  }

  /** Streams a container's log. If there is none, throws the same error as kubelet. */
  async *read(request: LogsRequest, signal: AbortSignal): AsyncGenerator<Buffer> {
    const { host, pods } = this.options;
    const pod = pods.get(request.namespace, request.pod);
    if (pod === undefined || (request.podUid !== "" && request.podUid !== pod.metadata.uid)) {
      throw new TriremeError("NotFound", `pod "${request.pod}" is not on this node`);
    }
    const name = containerNameOf(pod, request.container);
    const { uid = "" } = pod.metadata;
    const instances = (await this.containersOf(uid)).filter((container) => container.name === name);
    const instance = chooseInstance(pod, name, instances, request.previous);
    const directory = join(host.logDirectory(request.namespace, request.pod, uid), name);
    const path = join(directory, `${instance.attempt}.log`);
    await access(path).catch(() => {
      throw new TriremeError("NotFound", `the log of container "${name}" in pod "${request.pod}" was removed`);
    });
    const follow = request.follow && instance.state === "running";
    yield* readLog(path, this.logOptions(request, follow), this.exitCheck(uid, instance.id), signal);
  }

  private async containersOf(uid: string): Promise<readonly ContainerFact[]> {
    return (await this.options.index.readPod(uid))?.containers ?? [];
  }

  private logOptions(request: LogsRequest, follow: boolean): LogOptions {
    const { sinceTimeMs, sinceSeconds, tailLines, limitBytes, timestamps } = request;
    const now = BigInt(this.options.clock.now());
    const since = sinceTimeMs ?? (sinceSeconds === undefined ? undefined : now - sinceSeconds * 1000n);
    return {
      follow,
      timestamps,
      ...(tailLines === undefined ? {} : { tailLines: Number(tailLines) }),
      ...(since === undefined ? {} : { sinceMs: Number(since) }),
      ...(limitBytes === undefined ? {} : { limitBytes: Number(limitBytes) }),
    };
  }

  /** Returns a function that checks whether the container has exited, calling the runtime at most once per CHECK_MS. */
  private exitCheck(uid: string, containerId: string): () => Promise<boolean> {
    const { clock } = this.options;
    let checkedAt = Number.NEGATIVE_INFINITY;
    return async () => {
      if (clock.monotonic() - checkedAt < CHECK_MS) return false;
      checkedAt = clock.monotonic();
      const container = (await this.containersOf(uid)).find(({ id }) => id === containerId);
      return container?.state !== "running";
    };
  }
}

function containerNameOf(pod: Pod, requested: string): string {
  const names = containersOf(pod).map((container) => container.name);
  const name = requested === "" && pod.spec.containers.length === 1 ? pod.spec.containers[0]!.name : requested;
  if (names.includes(name)) return name;
  const message =
    name === ""
      ? `a container name must be specified for pod "${pod.metadata.name}", choose one of: [${names.join(" ")}]`
      : `container ${name} is not valid for pod "${pod.metadata.name}"`;
  throw new TriremeError("BadRequest", message);
}

/**
 * Returns the container instance whose log is requested, or throws the same error as kubelet. `all` is sorted newest
 * first. While a container waits to restart, its last instance counts as both current and previous. Pure.
 */
export function chooseInstance(
  pod: Pod,
  name: string,
  all: readonly ContainerFact[],
  previous: boolean,
): ContainerFact {
  const named = `pod "${pod.metadata.name}"`;
  const { containerStatuses = [], initContainerStatuses = [], ephemeralContainerStatuses = [] } = pod.status ?? {};
  const statuses = [...containerStatuses, ...initContainerStatuses, ...ephemeralContainerStatuses];
  const status = statuses.find((one) => one.name === name);
  const started = all.filter((instance) => instance.state !== "created");
  const newest = started[0];
  if (previous) {
    const isWaiting = newest?.state === "exited" && (newest !== all[0] || status?.state?.waiting !== undefined);
    const last = isWaiting ? newest : started[1];
    if (last !== undefined) return last;
    throw new TriremeError("BadRequest", `previous terminated container "${name}" in ${named} not found`);
  }
  if (newest !== undefined) return newest;
  if (status?.state?.terminated !== undefined)
    throw new TriremeError("BadRequest", `container "${name}" in ${named} is terminated, and its log is gone`);
  const reason = status?.state?.waiting?.reason ?? "ContainerCreating";
  const why = WAITING[reason] ?? reason;
  throw new TriremeError("BadRequest", `container "${name}" in ${named} is waiting to start: ${why}`);
}

const WAITING: Readonly<Record<string, string>> = {
  ErrImagePull: "image can't be pulled",
  ImagePullBackOff: "trying and failing to pull image",
};
