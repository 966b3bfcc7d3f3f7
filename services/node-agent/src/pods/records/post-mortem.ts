import { constants } from "node:os";
import { type Pod, referencesOf } from "@trireme/api";
import type { PostMortem } from "@trireme/history";
import type { AbnormalEnd } from "../../model/abnormal-ends.ts";
import { findContainer } from "../../model/containers.ts";
import { limitsOf } from "../../model/limits.ts";
import { keptIdentityOf } from "./pod-identity.ts";

/** Number of log lines in a post-mortem. */
export const LAST_LINES = 20;
/** Maximum length of a line, message or name in a post-mortem. */
const MAX_TEXT_LENGTH = 500;
const MAX_REFERENCES = 50;
/** An instance that runs this long has worked. Kubernetes' CrashLoopBackOff is reset after the same time. */
const STABLE_MS = 600_000;
/** Runtimes and shells report the death by signal N as the exit code 128 + N. */
const SIGNAL_BASE = 128;

const KINDS: Readonly<Record<string, "ConfigMap" | "Secret">> = { configmaps: "ConfigMap", secrets: "Secret" };

type Evidence = Pick<PostMortem, "lastLines" | "lastStableStart" | "node" | "probeFailures">;

/** Returns the post-mortem of a container, with a bounded size. `lastStableStart` is that of the previous one. Pure. */
export function postMortemOf(pod: Pod, { container, message, reason }: AbnormalEnd, evidence: Evidence): PostMortem {
  const { createdAt, labels, name, namespace, owner } = keptIdentityOf(pod);
  const { exitCode, finishedAt } = container;
  const spec = findContainer(pod, container.name);
  // The runtime takes the start time after the process has started, so a short one may have exited before it.
  const startedAt = Math.min(container.startedAt > 0 ? container.startedAt : container.createdAt, finishedAt);
  const limitBytes = Number(limitsOf(spec ?? {}).memoryLimitInBytes) || undefined;
  const references = [...referencesOf(pod)].flatMap((key) => {
    const [resource = "", , referenced = ""] = key.split("/");
    const kind = KINDS[resource];
    return kind === undefined ? [] : [{ kind, name: shorten(referenced) }];
  });
  return {
    namespace,
    pod: name,
    container: container.name,
    node: evidence.node,
    labels,
    owner,
    references: references.slice(0, MAX_REFERENCES),
    image: shorten(container.image || (spec?.image ?? "")),
    restartCount: container.attempt,
    podCreatedAt: createdAt,
    lastStableStart: finishedAt - startedAt >= STABLE_MS ? startedAt : evidence.lastStableStart,
    startedAt,
    finishedAt,
    reason,
    message: shorten(message.trim()) || undefined,
    exitCode,
    signal: Object.entries(constants.signals).find(([, number]) => number === exitCode - SIGNAL_BASE)?.[0],
    ...(reason === "OOMKilled" && { outOfMemory: { limitBytes } }),
    lastLines: evidence.lastLines.map(shorten),
    probeFailures: evidence.probeFailures.map((failure) => ({ ...failure, message: shorten(failure.message) })),
  };
}

function shorten(text: string): string {
  return text.length > MAX_TEXT_LENGTH ? `${text.slice(0, MAX_TEXT_LENGTH - 1)}…` : text;
}
