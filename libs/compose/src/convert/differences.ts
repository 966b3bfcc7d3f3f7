import { ON_FAILURE, ON_SUCCESS } from "@trireme/contracts";
import type { Context, Service } from "./context.ts";
import { writesAlone } from "./workload.ts";

/**
 * The intended differences from docker compose. docs/reference/compose.md lists them in these words, and test/differential
 * accepts no others.
 */
export const DIFFERENCES = {
  files: "a restart discards the files outside of volumes",
  releases: "up starts a new version beside the old one where it can, and rolls back if it fails",
  deployed: "stop, start, restart, scale and the dependencies of run use services as they were last applied",
  addresses:
    "a service with ports has one stable address, its aliases apply on all its networks, and there is no broadcast or multicast",
  networks:
    "other networks also reach a port that is published on all addresses by the service's name, and a service on another project's network admits all services of that project",
  signals: "a container also restarts if a signal kills it, or if its node restarts",
  tasks: "a service without ports or a healthcheck that exits with 0 has completed, and up does not repeat it",
  updates:
    "up also restarts a service for its mounted configuration, dependencies or shared volumes, but not for ports or networks",
  copies: "the file of a config or secret is copied, so an edit shows after up or restart",
  owner: "a new volume belongs to the user of its service",
  writers: "the only writer of a volume gets no second pod, from scale or under a new name",
  data: "up and run refuse to start a service without its existing data, and an anonymous volume lasts until down",
} as const;

/** Reports, once for the project, the differences that can affect one of its services. */
export function reportDifferences(context: Context): void {
  const has = ({ source }: Service, ...keys: string[]): boolean => keys.some((key) => source.get(key) !== undefined);
  const hasClaim = ({ pod }: Service): boolean =>
    pod.claimTemplates.length > 0 || (pod.spec.volumes ?? []).some((one) => one.persistentVolumeClaim);
  const affects: Record<keyof typeof DIFFERENCES, (service: Service) => boolean> = {
    files: ({ source }) => !source.isTrue("read_only"),
    releases: () => true,
    deployed: () => true,
    addresses: (service) => context.services.size > 1 || has(service, "scale", "deploy.replicas"),
    networks: (service) => has(service, "ports", "networks"),
    signals: ({ name, pod }) => ON_FAILURE + name in pod.annotations,
    tasks: ({ name, pod }) => pod.annotations[ON_SUCCESS + name] === "complete" || pod.spec.restartPolicy !== undefined,
    updates: (service) => has(service, "configs", "secrets", "depends_on", "ports", "networks", "volumes"),
    copies: (service) => has(service, "configs", "secrets"),
    owner: (service) => has(service, "user") && hasClaim(service),
    writers: (service) => writesAlone(context, service),
    data: hasClaim,
  };
  const note = context.report.noteFor("", context.project.root);
  for (const id of Object.keys(DIFFERENCES) as (keyof typeof DIFFERENCES)[])
    if ([...context.services.values()].some(affects[id])) note("services", "routine", DIFFERENCES[id]);
}
