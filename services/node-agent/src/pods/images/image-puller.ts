import type { Pod, Secret } from "@trireme/api";
import { type Clock, type TriremeError, backoffDelay, errorFrom, hasCode, untilAborted } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import {
  EVENT_ACTIONS,
  PATRONI_IMAGE,
  heldImageName,
  isBuiltInImage,
  isImageName,
  projectImageName,
  projectOfImage,
} from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import type { ContainerFact, ImageFact } from "../../model/facts.ts";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import type { StepOf } from "../../model/step.ts";
import type { ImageQuarantine } from "../../runtime/image-quarantine.ts";
import type { Credentials, PullCredential } from "./keyring.ts";
import { pullAction, pullAdvice } from "./pull-advice.ts";
import { reportProgress } from "./pull-progress.ts";
import type { PullRecords } from "./pull-records.ts";
import type { PushedImages } from "./pushed-images.ts";
import { type SecretReader, podCredentials } from "./pull-secrets.ts";

/** Backoff between two pulls of one image, as in kubelet: 10 s doubling to 5 minutes. */
const PULL_BACKOFF = { baseMs: 10_000, maxMs: 300_000 };
/** Maximum number of concurrent image pulls. A tenant's registry can stall those of its namespace. */
const MAX_PULLS = { total: 8, perGroup: 3, waiting: 1000 };
/** How long the runtime may still store the image of a cancelled pull. */
const CANCEL_MS = 10_000;

type FailedImage = Extract<ImageFact, { state: "failed" }>;
type Failure = Pick<FailedImage, "reason" | "message"> & { readonly action?: string };

/** A completed pull. `startedAt` is the monotonic time at which it left the queue. */
interface Pulled {
  readonly id: string;
  readonly startedAt: number;
}

interface SharedPull {
  readonly done: Promise<Pulled>;
  readonly abort: AbortController;
  /** The pull is cancelled when the last one leaves. */
  waiters: number;
}

type Caller = Pick<ImagePullerOptions, "events" | "secrets"> & { readonly signal?: AbortSignal | undefined };

/** An image on this node. `isAccessible` means that the pod may use it without image pull secrets. */
interface LocalImage {
  readonly id: string;
  /** Whether any of the pod's containers has already used the image. */
  readonly isUsed: boolean;
  readonly isAccessible: boolean;
}

const FAILURE_EVENTS: Readonly<Record<FailedImage["reason"], string>> = {
  ErrImagePull: "Failed",
  ErrImageNeverPull: "ErrImageNeverPull",
  ImageInspectError: "InspectFailed",
  InvalidImageName: "InspectFailed",
};

export interface ImagePullerOptions {
  /** Returns the project in whose shares a namespace counts. */
  readonly projectOf?: (namespace: string) => string;
  readonly cri: Pick<Cri, "imageStatus" | "listDownloads" | "pullImage">;
  readonly secrets: SecretReader;
  /** Returns the node's own credentials for an image. */
  readonly nodeCredentials: (image: string) => readonly Credentials[];
  readonly records: PullRecords;
  readonly quarantine: Pick<ImageQuarantine, "run">;
  readonly pushed: Pick<PushedImages, "includes" | "provide">;
  /** Returns the ID of {@link PATRONI_IMAGE}, which comes with the release and never from a registry. */
  readonly bundled: () => Promise<string>;
  /** Makes room on the disk before a pull. */
  readonly makeRoom?: () => Promise<void>;
  readonly events: PodEvents;
  readonly clock: Clock;
}

/**
 * Ensures that pods' images are present and emits the related events. Concurrent requests for the same image and
 * credentials share one pull, but only within a namespace: the queue of another one may be stalled.
 */
export class ImagePuller {
  private readonly options: ImagePullerOptions;
  private readonly slots: Shares;
  private readonly pulls = new Map<string, SharedPull>();
  /** Images whose pull has started. */
  private readonly active = new Set<string>();

  constructor(options: ImagePullerOptions) {
    this.options = options;
    this.slots = new Shares({ ...MAX_PULLS, groupOf: options.projectOf });
  }

  /**
   * Ensures that the image is present, pulling it if the pull policy requires. `containers` lists all instances of the
   * pod's containers. `signal` cancels the pull, unless another pod needs it; the result is then undefined.
   */
  async ensure(
    pod: Pod,
    step: StepOf<"pullImage">,
    containers: readonly ContainerFact[],
    signal?: AbortSignal,
  ): Promise<ImageFact | undefined> {
    const { clock, events, secrets } = this.options;
    const { failures } = step;
    const found = await this.find(pod, step, containers, { events, secrets, signal });
    if (signal?.aborted) return undefined;
    if (typeof found === "string") return { state: "present", ref: found };
    const { reason, message, action = EVENT_ACTIONS.pullImage } = found;
    const text = reason === "ErrImagePull" ? `Failed to pull image "${step.image}": ${message}` : message;
    events.warning(pod, FAILURE_EVENTS[reason], text, { action });
    events.warning(pod, "Failed", `Error: ${reason}`);
    const failedAt = clock.now();
    // Retry without backoff: the runtime is probably restarting, which takes less than a second.
    if (reason === "ImageInspectError")
      return { reason, message, state: "failed", failures, failedAt, retryAt: failedAt + 1000 };
    const retryAt = failedAt + backoffDelay(PULL_BACKOFF, failures);
    return { reason, message, state: "failed", failures: failures + 1, failedAt, retryAt };
  }

  /** Returns the ID of the image that a new pod of a namespace with these pull secrets would get. Emits no events. */
  resolve(namespace: string, image: string, policy: string, secrets: readonly Secret[]): Promise<string | Failure> {
    const imagePullSecrets = secrets.map(({ metadata: { name } }) => ({ name }));
    const pod = { metadata: { name: "", namespace }, spec: { containers: [], imagePullSecrets } };
    return this.find(pod, { image, policy }, [], {
      events: { normal: () => undefined, warning: () => undefined },
      secrets: async (_, name) => secrets.find(({ metadata }) => metadata.name === name),
    });
  }

  private async find(
    pod: Pod,
    { image, policy }: Pick<StepOf<"pullImage">, "image" | "policy">,
    containers: readonly ContainerFact[],
    { events, secrets, signal }: Caller,
  ): Promise<string | Failure> {
    const { clock, cri, pushed, records } = this.options;
    if (!isImageName(image)) {
      const why = `couldn't parse image name "${image}": must be [HOST/]NAME[:TAG] in lower case`;
      return { reason: "InvalidImageName", message: `Failed to apply default image tag "${image}": ${why}` };
    }
    if (image === PATRONI_IMAGE) {
      return this.options.bundled().catch((error) => ({ reason: "ErrImagePull", message: errorFrom(error).message }));
    }
    const { namespace = "default" } = pod.metadata;
    const owner = projectOfImage(image);
    if (owner !== undefined && owner !== namespace) {
      return { reason: "ErrImagePull", message: `only pods of the namespace "${owner}" may use its images` };
    }
    const own = projectImageName(namespace, image);
    // Trireme runs its built-in images in the namespace too, so a push that 0.5.0 has accepted must not replace them.
    const isOwn = owner !== undefined || (pushed.includes(own) && !isBuiltInImage(image));
    if (isOwn) return this.findPushed(pod, own, containers, events);
    if (pushed.includes(image)) return this.findPushed(pod, image, containers, events);
    // The namespace has pulled this digest before, so it needs neither credentials nor the registry.
    const held = heldImageName(namespace, image);
    if (pushed.includes(held)) {
      const found = await this.findPushed(pod, held, containers, events, image);
      if (typeof found === "string") return found;
    }
    let local: LocalImage | undefined;
    try {
      if (policy !== "Always") local = await this.findLocal(image, containers);
    } catch (error) {
      const message = `Failed to inspect image "${image}": ${errorFrom(error).message}`;
      return { reason: "ImageInspectError", message };
    }
    let credentials: readonly PullCredential[] = [];
    try {
      if (local?.isAccessible !== true) credentials = await podCredentials(pod, image, secrets, events);
      if (local !== undefined && (local.isAccessible || this.isAccessible(local.id, image, credentials))) {
        records.use(local.id);
        events.normal(pod, "Pulled", `Container image "${image}" already present on machine`);
        return local.id;
      }
      if (policy === "Never") {
        // Use the same message for missing and unauthorized images, to avoid revealing which images are present.
        const why = `Container image "${image}" is not present with pull policy of Never`;
        return { reason: "ErrImageNeverPull", message: `${why}: push it to the nodes with \`tri image push NAME\`` };
      }
      events.normal(pod, "Pulling", `Pulling image "${image}"`);
      const requestedAt = clock.monotonic();
      const stopReports = reportProgress(image, {
        cri,
        clock,
        isWaiting: () => !this.active.has(image),
        report: (message) => events.normal(pod, "Pulling", message),
      });
      const { id, startedAt } = await this.pull(namespace, image, credentials, signal).finally(stopReports);
      const now = clock.monotonic();
      const took = `${seconds(now - Math.max(requestedAt, startedAt))} (${seconds(now - requestedAt)} including waiting)`;
      const size = (await cri.imageStatus(id))?.size ?? 0n;
      events.normal(pod, "Pulled", `Successfully pulled image "${image}" in ${took}. Image size: ${size} bytes.`);
      return id;
    } catch (error) {
      return this.pullFailure(pod, image, error, credentials);
    }
  }

  /**
   * Resolves a listed image. It is never pulled from a registry, whatever the pull policy, because a third party could
   * own the same name there. Events call it `shown`.
   */
  private async findPushed(
    pod: Pod,
    image: string,
    containers: readonly ContainerFact[],
    events: PodEvents,
    shown = image,
  ): Promise<string | Failure> {
    const { clock, pushed } = this.options;
    const requestedAt = clock.monotonic();
    try {
      const { copied, id } = await pushed.provide(image, "pod");
      const took = seconds(clock.monotonic() - requestedAt);
      const message = copied
        ? `Successfully copied image "${shown}" from other nodes in ${took}`
        : `Container image "${shown}" already present on machine`;
      events.normal(pod, "Pulled", message);
      return id;
    } catch (error) {
      // Fall back to the local image that the pod already used, so that its containers can restart while no other node
      // is reachable.
      const local = await this.findLocal(image, containers).catch(() => undefined);
      if (local?.isUsed === true) return local.id;
      const start = hasCode(error, "ServiceUnavailable") ? "start a node that has it, or " : "";
      const fix = `${start}push it again with \`tri image push NAME\``;
      return { reason: "ErrImagePull", message: `${errorFrom(error).message}: ${fix}` };
    }
  }

  private async findLocal(image: string, containers: readonly ContainerFact[]): Promise<LocalImage | undefined> {
    const found = await this.options.cri.imageStatus(image);
    if (found === undefined) return undefined;
    const { id, repoDigests, repoTags } = found;
    // Skip the credential check for an image that the pod already used, so that its containers can restart during an
    // apiserver outage.
    const isUsed = containers.some(
      ({ imageRef, volumeImages }) => imageRef === id || repoDigests.includes(imageRef) || volumeImages?.includes(id),
    );
    const names = [...repoTags, ...repoDigests];
    // The runtime also finds an image by its ID. That must not expose a namespace's image, even after its removal.
    if (!isUsed && names.every((name) => projectOfImage(name) !== undefined)) return undefined;
    const wasLoaded = this.options.records.wasLoaded(id, image, names);
    return { id, isUsed, isAccessible: isUsed || wasLoaded || this.isAccessible(id, image, []) };
  }

  private isAccessible(id: string, image: string, credentials: readonly PullCredential[]): boolean {
    const secrets = credentials.map(({ secret }) => secret);
    return this.options.records.isAccessible(id, image, secrets);
  }

  private pull(
    namespace: string,
    image: string,
    credentials: readonly PullCredential[],
    signal?: AbortSignal,
  ): Promise<Pulled> {
    signal?.throwIfAborted();
    const key = [namespace, image, ...credentials.map(({ secret }) => `${secret.uid}/${secret.hash}`)].join(" ");
    if (!this.pulls.has(key)) {
      const abort = new AbortController();
      const pull = async (): Promise<Pulled> => {
        if (this.options.makeRoom) await this.options.makeRoom();
        return this.options.quarantine.run(namespace, image, () => this.pullNow(image, credentials, abort.signal));
      };
      const done = this.slots.run(namespace, pull, abort.signal);
      this.pulls.set(key, { done, abort, waiters: 0 });
    }
    const pull = this.pulls.get(key)!;
    pull.waiters += 1;
    return untilAborted(pull.done, signal).finally(() => {
      if (--pull.waiters > 0) return;
      this.pulls.delete(key);
      pull.abort.abort();
    });
  }

  private async pullNow(image: string, credentials: readonly PullCredential[], signal: AbortSignal): Promise<Pulled> {
    const startedAt = this.options.clock.monotonic();
    this.active.add(image);
    try {
      return { id: await this.tryAll(image, credentials, signal), startedAt };
    } finally {
      this.active.delete(image);
    }
  }

  /**
   * Pulls with the first credentials that the registry accepts: the pod's, then the node's. A pod without credentials
   * also tries an anonymous pull, so that an expired token of the node does not block public images.
   */
  private async tryAll(image: string, credentials: readonly PullCredential[], signal: AbortSignal): Promise<string> {
    const { clock, cri, nodeCredentials, records } = this.options;
    const attempts: readonly Partial<PullCredential>[] = [
      ...credentials,
      ...nodeCredentials(image).map((own) => ({ credentials: own })),
      ...(credentials.length === 0 ? [{}] : []),
    ];
    const before = await cri.imageStatus(image);
    await records.begin(image);
    let failure: TriremeError | undefined;
    for (const attempt of attempts) {
      try {
        const id = await cri.pullImage(image, attempt.credentials, signal);
        await records.succeeded(image, id, attempt.secret);
        return id;
      } catch (error) {
        if (signal.aborted) {
          clock.after(CANCEL_MS, () => void this.recordCancelled(image, before?.id));
          throw error;
        }
        // The error of an attempt with credentials is the more precise one.
        if (failure === undefined || attempt.credentials !== undefined) failure = errorFrom(error);
        if (hasCode(failure, "Timeout") || hasCode(failure, "ServiceUnavailable")) break;
      }
    }
    await records.failed(image);
    throw failure!;
  }

  /** Keeps the intent of a cancelled pull that may have completed. Otherwise its image would count as preloaded. */
  private async recordCancelled(image: string, previousId: string | undefined): Promise<void> {
    const { cri, records } = this.options;
    try {
      if ((await cri.imageStatus(image))?.id === previousId) await records.failed(image);
    } catch {
      // The next successful pull removes the intent.
    }
  }

  private async pullFailure(
    pod: Pod,
    image: string,
    thrown: unknown,
    credentials: readonly PullCredential[],
  ): Promise<Failure> {
    const error = errorFrom(thrown);
    const local = await this.options.cri.imageStatus(image).catch(() => undefined);
    const isLocal = local !== undefined && this.isAccessible(local.id, image, credentials);
    const used = [...new Set(credentials.map(({ secret }) => secret.name))];
    const given = (pod.spec.imagePullSecrets ?? []).flatMap(({ name }) => (name ? [name] : []));
    const usedNode = this.options.nodeCredentials(image).length > 0;
    const failure = { image, error, isLocal, used, usedNode, given };
    return {
      reason: "ErrImagePull",
      message: `${error.message}. ${pullAdvice(failure)}.`,
      action: pullAction(failure),
    };
  }
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)}s`;
