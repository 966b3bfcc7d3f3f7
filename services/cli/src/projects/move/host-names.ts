/** Some programs name their data after the host, and start empty under another name. RabbitMQ then lacks its queues. */
import { basename } from "node:path";
import { printable } from "../../kubectl/objects/output.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { labelOf } from "../volumes/compose-containers.ts";
import type { DockerContainer } from "../volumes/docker.ts";
import type { Source } from "../volumes/endpoints.ts";

/** Without the key `hostname`, Docker uses the start of the container's ID. */
const GENERATED = /^[\da-f]{12}$/;

/** Returns a source that throws at a folder with the generated host name of a container, unless the pods have `kept` it. */
export function checkingHostNames(
  source: Source,
  containers: readonly DockerContainer[],
  kept: readonly string[],
): Source {
  const renamed = containers.filter(({ hostname }) => GENERATED.test(hostname) && !kept.includes(hostname));
  return {
    ...source,
    async *read(warn) {
      for await (const entry of source.read(warn)) {
        const name = entry.type === "directory" ? basename(entry.path) : "";
        const owner = renamed.find(({ hostname }) => name.endsWith(hostname));
        if (owner !== undefined) throw namedAfterHost(owner, entry.path);
        yield entry;
      }
    },
  };
}

function namedAfterHost(container: DockerContainer, path: string): Error {
  const service = printable(labelOf(container, "service"));
  return cliError("conflict", `${service} has data in ${printable(path)}, and would get another host name`, {
    fix: `add \`hostname: "${container.hostname}"\` to ${service}, and run this command again`,
  });
}
