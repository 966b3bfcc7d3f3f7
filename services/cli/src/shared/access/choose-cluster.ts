import { TriremeError } from "@trireme/base";

/** The clusters that a command could use if no option selects one. */
export interface Candidates {
  /** The cluster that this machine is a server of, or else the local cluster named `local`. */
  readonly own: "server" | "local" | undefined;
  readonly context:
    | {
        readonly name: string;
        /** Whether KUBECONFIG is set. Otherwise the context is from ~/.kube/config, which other tools change. */
        readonly isFromEnvironment: boolean;
        /** Whether the context's cluster is a local cluster or has a name that Trireme generated. */
        readonly isTrireme: boolean;
      }
    | undefined;
}

/** Chooses between this machine's cluster and the current context. Returns undefined if there is neither. */
export function chooseCluster({ own, context }: Candidates, isAdministrative: boolean): Candidates["own"] | "context" {
  if (context === undefined) return own;
  if (!isAdministrative) return context.isFromEnvironment || context.isTrireme ? "context" : (own ?? "context");
  if (own === "server" || (own === "local" && !context.isFromEnvironment)) return own;
  if (context.isTrireme) return "context";
  throw new TriremeError(
    "BadRequest",
    `the current context "${context.name}" was not created by Trireme; to administer its cluster, add --context ${context.name}`,
  );
}
