import type { Node, Pod } from "@trireme/api";
import { LOCAL_PATH_ROOT, NAME_LABEL, type SecondServer, orphanedFoldersOn, secondServersOn } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import type { Context, Finding } from "./facts.ts";

/** The cache of a node may lack a new volume for a moment. */
const ORPHAN_DELAY_MS = 15_000;

/** Returns one finding for each node with data that belongs to no volume. */
export function orphanFindings({ nodes }: Context): Finding[] {
  return [...nodes.values()].flatMap((node): Finding[] => {
    const { name } = node.metadata;
    const [first, ...others] = orphanedFoldersOn(node);
    if (first === undefined) return [];
    const pack = sh`tar -czf data.tgz -C ${`${rootOf(node)}/${first}`} .`;
    const subject = others.length === 0 ? "a volume" : `${others.length + 1} volumes`;
    return [
      {
        id: `orphans/${name}`,
        type: "FolderOrphaned",
        severity: "Warning",
        summary: `${name} reports the data of ${subject} that the cluster lacks`,
        reason: "such a volume is newer than a restored state of the cluster, or was deleted while the node was down",
        fix: `on ${name}, keep the data for an import with \`${pack}\`, and then delete the folder`,
        delayMs: ORPHAN_DELAY_MS,
        hasNoGrace: true,
      },
    ];
  });
}

const serviceOf = ({ metadata }: Pod): string => metadata.labels?.[NAME_LABEL] ?? metadata.name;

/** Returns one finding for each volume of a database on which a second server runs. */
export function secondServerFindings({ nodes, pods }: Context): Finding[] {
  return [...nodes.values()].flatMap((node) =>
    secondServersOn(node).flatMap((server): Finding[] => {
      const pod = pods.find(
        ({ metadata, spec }) => metadata.uid === server.pod && spec.nodeName === node.metadata.name,
      );
      const volume = pod?.spec.volumes?.find(({ name }) => name === server.volume);
      if (pod === undefined || volume === undefined) return [];
      const service = serviceOf(pod);
      // The pods of one service overlap only if its file permits several writers.
      if (pods.some((one) => one.metadata.uid === server.otherPod && serviceOf(one) === service)) return [];
      const name = volume.persistentVolumeClaim?.claimName ?? volume.name;
      const { subject, stop } = describeServer(server, node.metadata.name);
      return [
        {
          id: `second-server/${service}/${name}`,
          type: "SecondDatabase",
          severity: "Critical",
          summary: `a second server runs on the data of ${service}`,
          reason: `${subject} can also write the volume ${name}, and two servers corrupt a database`,
          fix: `${stop}; then check the data, and restore a backup if it is damaged`,
          delayMs: 0,
        },
      ];
    }),
  );
}

/** A container that stops cleanly writes its stale state to the folder, so the advice is to kill it. */
function describeServer({ container, otherPod, pid }: SecondServer, node: string): { subject: string; stop: string } {
  if (container !== undefined) {
    const stop = `run \`docker kill ${container}\` on ${node}, and do not start that container again`;
    return { subject: `the Docker container ${container} on ${node}`, stop };
  }
  if (otherPod === undefined) return { subject: `the process ${pid} on ${node}`, stop: `end that process on ${node}` };
  const stop = "stop the other service with `tri stop`, and give it another folder";
  return { subject: "another service of the cluster", stop };
}

/** A node reports its own root, so that text must not read as another command. */
export function rootOf({ metadata }: Node): string {
  const root = metadata.annotations?.[LOCAL_PATH_ROOT] ?? "";
  return /^\/[\w./-]{1,200}$/.test(root) ? root : "DATA_DIR/local-path";
}
