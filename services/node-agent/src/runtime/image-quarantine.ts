import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { type Clock, TriremeError, backoffDelay, ignoringSync } from "@trireme/base";
import { memoryRoot, runtimeCgroupOf } from "@trireme/machine";

/** The time for which an image is refused. It grows fourfold with each kill that its project had a part in. */
const HOLD = { baseMs: 10_000, maxMs: 3_600_000 };
const KILLS_EXPIRE_MS = 24 * 3_600_000;
/** More than a project has in use at once. Beyond it all of its images are refused, since new ones cost nothing. */
const MAX_IMAGES = 12;

/** Returns a function that counts the kills in containerd's cgroup, given the cgroup of the node's pods. */
export function runtimeKills(cgroupParent: string): () => number {
  const group = `${memoryRoot()}${runtimeCgroupOf(dirname(cgroupParent))}/containerd`;
  const read = (file: string) => ignoringSync("ENOENT", () => readFileSync(`${group}/${file}`, "utf8"));
  return () => Number(/^oom_kill (\d+)/m.exec(read("memory.events") ?? read("memory.oom_control") ?? "")?.[1] ?? 0);
}

export interface ImageQuarantineOptions {
  /** Returns how often containerd has been killed at its memory limit. */
  readonly kills: () => number;
  /** Returns the project in whose shares a namespace counts. */
  readonly projectOf?: ((namespace: string) => string) | undefined;
  readonly clock: Pick<Clock, "monotonic">;
}

interface Suspect {
  /** The numbers of the kills during its calls, until the hold has reached its maximum. */
  readonly kills: Set<number>;
  /** The monotonic time until which each image is refused. */
  readonly images: Map<string, number>;
  killedAt: number;
}

/**
 * Refuses the images that containerd was reading when it exceeded its memory limit, so that retries cannot keep it in
 * a crash loop. An image that was only read at the same time waits too, at first for seconds.
 */
export class ImageQuarantine {
  private readonly options: ImageQuarantineOptions;
  private readonly projects = new Map<string, Suspect>();

  constructor(options: ImageQuarantineOptions) {
    this.options = options;
  }

  /** Runs a call in which containerd reads an image for a namespace. Throws Conflict while the image is refused. */
  async run<T>(namespace: string, image: string, call: () => Promise<T>): Promise<T> {
    const { kills, projectOf } = this.options;
    const project = projectOf?.(namespace) ?? namespace;
    this.expire();
    const images = this.projects.get(project)?.images;
    if (images !== undefined && (images.has(image) || images.size > MAX_IMAGES)) throw refusal();
    const before = kills();
    try {
      return await call();
    } catch (cause) {
      if (kills() === before) throw cause;
      this.hold(project, image, before);
      throw refusal(cause);
    }
  }

  private hold(project: string, image: string, kill: number): void {
    const suspect = this.projects.get(project) ?? { kills: new Set(), images: new Map(), killedAt: 0 };
    this.projects.set(project, suspect);
    suspect.killedAt = this.options.clock.monotonic();
    if (backoffDelay(HOLD, 2 * (suspect.kills.size - 1)) < HOLD.maxMs) suspect.kills.add(kill);
    // Without jitter, a harmless image would be retried together with the hostile one.
    const holdMs = backoffDelay(HOLD, 2 * (suspect.kills.size - 1)) * (1 + Math.random() / 2);
    suspect.images.set(image, suspect.killedAt + holdMs);
  }

  private expire(): void {
    const now = this.options.clock.monotonic();
    for (const [project, { images, killedAt }] of this.projects) {
      if (now > killedAt + KILLS_EXPIRE_MS) this.projects.delete(project);
      for (const [image, until] of images) if (now >= until) images.delete(image);
    }
  }
}

function refusal(cause?: unknown): TriremeError {
  const message = "containerd exceeded its memory limit while it read this image, so the next attempt is delayed";
  return new TriremeError("Conflict", message, { cause });
}
