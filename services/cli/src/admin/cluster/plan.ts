/** Derives the steps of `create` and `add` from the state of the machines, so that both can be repeated. */
import { createHash } from "node:crypto";
import type { Machine } from "./machines.ts";

/** Options that are passed on to `tri server`. `tri agent` gets only the cloud provider. */
export interface ServerOptions {
  readonly clusterName?: string | undefined;
  readonly podCidr?: string;
  readonly serviceCidr?: string;
  readonly tlsSan?: readonly string[];
  readonly cloudProvider?: "external" | "none" | undefined;
  readonly acmeEmail?: string | undefined;
  readonly acmeDirectory?: string | undefined;
  /** The certificates, not their path. */
  readonly acmeCaPem?: string | undefined;
}

export interface Start {
  /**
   * `create` and `join` are first starts. `resume` starts a member that is stopped or has not finished joining, which
   * others may need for their quorum. `reconfigure` restarts a running member, so only one does it at a time.
   */
  readonly kind: "create" | "join" | "resume" | "reconfigure";
  /** The arguments of `tri`, without those of the join. */
  readonly args: readonly string[];
  readonly input: string;
  /** Identifies the arguments and the input. */
  readonly digest: string;
}

/** Whether a machine has to install the release. Members change their release only in an upgrade. */
export function needsRelease({ facts }: Machine, version: string): boolean {
  if (facts.host !== undefined) return facts.version === undefined;
  // The npm client also reports a version.
  return facts.installedAs === undefined || facts.version !== version || facts.isStaging;
}

/** Returns the start that a machine needs, if any. The first machine of `create` receives the options of the cluster. */
export function startOf(machine: Machine, isFirst: boolean, options: ServerOptions): Start | undefined {
  const { host, isRunning, startedWith } = machine.facts;
  const args = argumentsOf(
    machine,
    isFirst ? options : { tlsSan: options.tlsSan ?? [], cloudProvider: options.cloudProvider },
  );
  const input = (isFirst ? options.acmeCaPem : undefined) ?? "";
  const digest = createHash("sha256").update(JSON.stringify({ args, input })).digest("hex");
  const start = (kind: Start["kind"]): Start => ({ kind, args, input, digest });
  if (host === undefined) return start(isFirst ? "create" : "join");
  if (!isRunning || host.phase !== "joined") return start("resume");
  return startedWith === digest ? undefined : start("reconfigure");
}

function argumentsOf({ role, name, address, externalAddress }: Machine, options: ServerOptions): string[] {
  const flags = (values: Record<string, string | undefined>): string[] =>
    Object.entries(values).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}=${value}`]));
  const common = [
    "--install",
    ...flags({ name, address, "external-address": externalAddress, "cloud-provider": options.cloudProvider }),
  ];
  if (role === "node") return ["agent", ...common];
  return [
    ...["server", "--with-node", ...common],
    ...(options.tlsSan ?? []).map((san) => `--tls-san=${san}`),
    ...flags({
      "cluster-name": options.clusterName,
      "pod-cidr": options.podCidr,
      "service-cidr": options.serviceCidr,
      "acme-email": options.acmeEmail,
      "acme-directory": options.acmeDirectory,
      "acme-ca": options.acmeCaPem === undefined ? undefined : "/dev/stdin",
    }),
  ];
}
