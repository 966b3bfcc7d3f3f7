import type { KubeObject } from "@trireme/api";
import { isFromComposeFile, nameInFile } from "@trireme/contracts";

/** A step that resolves a problem. Upper-case words in `command` are placeholders for the user to fill in. */
export interface Fix {
  readonly description: string;
  readonly command: string;
  /** Whether the command resolves the problem without an edit or a choice. */
  readonly isComplete?: boolean;
}

/** The state of one object, with the chain of its causes. */
export interface Diagnosis {
  /** `<kind>/<name>`, with the kind in lower case. */
  readonly object: string;
  /** The name of a service or a volume of a compose file, which people are shown in place of `object`. */
  readonly subject?: string;
  readonly healthy: boolean;
  /** Set for the problems on which a caller branches. */
  readonly reason?: "CannotCreatePods" | "NotScheduled";
  /** Continues a sentence that starts with `object`, such as "is not ready". */
  readonly message: string;
  /** Evidence, one line each. */
  readonly details: readonly string[];
  readonly causes: readonly Diagnosis[];
  readonly fixes: readonly Fix[];
  /** The container log that probably shows the cause. */
  readonly log?: { readonly pod: string; readonly container: string; readonly previous: boolean };
}

export function referenceTo({ kind = "", metadata }: KubeObject): string {
  return `${kind.toLowerCase()}/${metadata.name}`;
}

export function problem(object: KubeObject, message: string, rest: Partial<Diagnosis> = {}): Diagnosis {
  const named = object.kind !== "Pod" && isFromComposeFile(object) && { subject: nameInFile(object) };
  return {
    object: referenceTo(object),
    ...named,
    healthy: false,
    message,
    details: [],
    causes: [],
    fixes: [],
    ...rest,
  };
}

export function healthy(object: KubeObject, message: string): Diagnosis {
  return problem(object, message, { healthy: true });
}

/** Formats labels as a selector. */
export function formatLabels(labels: Readonly<Record<string, string | undefined>>): string {
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(",");
}

const MIB = 1024 * 1024;

/** Formats a resource amount (millicores, bytes or a count) as a quantity, rounded with `round`. */
export function formatAmount(resource: string, amount: number, round = Math.floor): string {
  if (resource === "cpu") return amount % 1000 === 0 ? String(amount / 1000) : `${amount}m`;
  if (resource !== "memory" && resource !== "ephemeral-storage") return String(amount);
  const mebibytes = round(amount / MIB);
  return mebibytes % 1024 === 0 || mebibytes > 10 * 1024 ? `${round(mebibytes / 1024)}Gi` : `${mebibytes}Mi`;
}
