import { type EndpointSlice, keyOf } from "@trireme/api";
import { revisionOf } from "./drain-step.ts";

/** Every change is repeated in all acknowledgements for this long, in case a message is lost. */
const REPEAT_MS = 3000;
/** Maximum slices per acknowledgement. Fits in a bus message or an annotation even with maximum-length names. */
const MAX_SLICES = 400;

interface Applied {
  readonly revision: number;
  /** Whether this revision contains a terminating pod. */
  readonly hasTerminating: boolean;
  /** Whether a drain may be waiting for this revision, i.e. it or the previous revision contains a terminating pod. */
  readonly isRelevant: boolean;
}

/** The EndpointSlice revisions that this node's proxy has applied. */
export class AppliedSlices {
  private slices = new Map<string, Applied>();
  /** When each recent change was applied, oldest first. */
  private readonly recent = new Map<string, number>();

  /** Records the applied slices. Returns the revisions of the slices that changed. */
  update(slices: readonly EndpointSlice[], now: number): Record<string, number> {
    const changed: Record<string, number> = {};
    const next = new Map<string, Applied>();
    for (const slice of slices) {
      const key = keyOf(slice);
      const revision = revisionOf(slice);
      const before = this.slices.get(key);
      if (before?.revision === revision) {
        next.set(key, before);
        continue;
      }
      const hasTerminating = slice.endpoints?.some((endpoint) => endpoint.conditions?.terminating === true) ?? false;
      next.set(key, { revision, hasTerminating, isRelevant: hasTerminating || before?.hasTerminating === true });
      changed[key] = revision;
      this.recent.delete(key);
      this.recent.set(key, now);
    }
    this.slices = next;
    return changed;
  }

  /** Returns the revisions of the most recent changes. */
  acknowledgement(now: number): Record<string, number> {
    for (const [key, at] of this.recent) {
      if (now - at > REPEAT_MS || !this.slices.has(key)) this.recent.delete(key);
    }
    const keys = [...this.recent.keys()].slice(-MAX_SLICES);
    return Object.fromEntries(keys.map((key) => [key, this.slices.get(key)!.revision]));
  }

  /** Returns the acknowledgement restricted to slices that a drain may be waiting for. */
  terminating(now: number): Record<string, number> {
    const all = Object.entries(this.acknowledgement(now));
    return Object.fromEntries(all.filter(([key]) => this.slices.get(key)!.isRelevant));
  }
}
