/** A local cluster publishes its ports on 127.0.0.1, so a site that moves into it loses its visitors. */
import { printable } from "../../kubectl/objects/output.ts";
import { cliError } from "../../shared/errors/problem.ts";
import type { DockerContainer } from "../volumes/docker.ts";

/** Returns the sentence that names what a move of these containers into a local cluster closes. */
export function closingPorts(containers: readonly DockerContainer[]): string {
  const ports = [...new Set(containers.flatMap(({ openPorts }) => openPorts))].toSorted((a, b) => a - b);
  const reach = "Only this machine reaches the local cluster";
  if (ports.length === 0) return `${reach}.`;
  const closing = ports.length === 1 ? `the port ${ports[0]} closes` : `the ports ${ports.join(", ")} close`;
  return `${reach}, so ${closing} to other machines.`;
}

/** Throws if there are running containers to move, unless the command line names the local cluster. */
export function checkLocalMove(
  project: string,
  running: readonly DockerContainer[],
  { cluster, isClusterNamed }: { readonly cluster: string; readonly isClusterNamed?: boolean | undefined },
): void {
  if (running.length === 0 || isClusterNamed) return;
  const refusal = `${project} is running under Docker, and moves into the local cluster only if you name that cluster`;
  const again = process.env.TRIREME_CLUSTER === undefined ? "again" : "without TRIREME_CLUSTER";
  throw cliError("usage", printable(`${refusal}. ${closingPorts(running)}`), {
    fix: [
      `for a live site, run \`tri server --with-node --install\` on its machine, and then this command ${again};`,
      "if you have a cluster of real machines, select it with --context;",
      `for development, add \`--cluster ${cluster}\` to move the project, or --no-import to leave Docker alone`,
    ].join("\n"),
  });
}
