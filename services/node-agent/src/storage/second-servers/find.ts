/** Finds a second server on the folder of a database, from the mounts and working directories of processes. Pure. */
import { join, relative, resolve } from "node:path";
import type { Pod } from "@trireme/api";
import { type SecondServer, databaseMounts } from "@trireme/contracts";
import { type Mount, mountOf, parseMounts } from "../volumes/quotas.ts";

/** One process of a mount namespace, or of a database's program in it. The fields are its files in /proc. */
export interface Process {
  readonly pid: number;
  readonly cgroup: string;
  readonly mountinfo: string;
  /** Set for the program of a common database. */
  readonly server?: { readonly comm: string; readonly cwd: string } | undefined;
}

/** The values of /proc/PID/comm, which has at most 15 characters. */
export const isServerProgram = (comm: string): boolean =>
  /^(?:postgres|postmaster|mysqld|mariadbd|mongod|(?:redis|valkey)-server|clickhouse-serv|meilisearch|minio)$/.test(
    comm,
  );

/** Where the images of databases have their data. Other mounts, such as /backups, may be shared on purpose. */
const DATA_TARGET = /^\/(?:bitnami|data|meili_data|opt|var\/lib)(?:\/|$)/;

export const podOf = ({ cgroup }: Pick<Process, "cgroup">): string | undefined =>
  /\/pod([0-9a-f-]{36})\//.exec(cgroup)?.[1];

/** A way in which a process uses a folder. Two processes with the same key are servers on the same data. */
interface Use {
  readonly key: string;
  /** The mount point in which the process sees the folder. */
  readonly target: string;
}

/** Identifies a folder across mount namespaces, without any access to a file system that may hang. */
const folderOf = ({ device, point, root }: Mount, path = point): string =>
  `${device} ${join(root, relative(point, path))}`;

function rootOf(mountinfo: string): string | undefined {
  const mount = mountOf(mountinfo, "/");
  return mount && folderOf(mount);
}

function workingDirectory({ mountinfo, server }: Process): Use[] {
  const mount = server && mountOf(mountinfo, server.cwd);
  if (!server || !mount?.isWritable) return [];
  return [{ key: `${server.comm} in ${folderOf(mount, server.cwd)}`, target: mount.point }];
}

/** With `mayBeAny`, the uses also match those of a process with another program. */
function dataMounts({ mountinfo, server }: Process, mayBeAny: boolean): Use[] {
  const programs = [...(server ? [server.comm] : []), ...(mayBeAny ? ["*"] : [])];
  return parseMounts(mountinfo)
    .filter(({ isWritable, point }) => isWritable && DATA_TARGET.test(point))
    .flatMap((mount) =>
      programs.map((one) => ({ key: `${one} ${mount.point} ${folderOf(mount)}`, target: mount.point })),
    );
}

/**
 * Returns at most one second server for each mount of a database. That is the same program with the same working
 * directory or mount, or a container outside of the cluster that has the same mount. Other pods, such as that of
 * `tri run`, may have the mount. `mountinfo` is the agent's.
 */
export function findSecondServers(
  pods: readonly Pod[],
  processes: readonly Process[],
  mountinfo: string,
): SecondServer[] {
  const machine = rootOf(mountinfo);
  const uses = processes.flatMap((process) => {
    const isContainer = rootOf(process.mountinfo) !== machine;
    const mounts = isContainer ? dataMounts(process, podOf(process) === undefined) : [];
    return [...workingDirectory(process), ...mounts].map(({ key }) => ({ key, process }));
  });
  const users = Map.groupBy(uses, ({ key }) => key);
  const byPod = Map.groupBy(processes, podOf);
  return pods.flatMap(({ metadata: { uid = "" }, spec }) => {
    const own = (byPod.get(uid) ?? []).flatMap((one) => [...workingDirectory(one), ...dataMounts(one, true)]);
    const others = new Map<string, Process>();
    for (const { key, target } of own) {
      const other = others.get(target) ?? users.get(key)?.find(({ process }) => podOf(process) !== uid)?.process;
      if (other !== undefined) others.set(target, other);
    }
    return spec.containers.flatMap(databaseMounts).flatMap(({ mountPath, name }) => {
      const found = others.get(resolve("/", mountPath));
      return found === undefined ? [] : { pod: uid, volume: name, pid: found.pid, ...ownerOf(found) };
    });
  });
}

function ownerOf(process: Process): Pick<SecondServer, "container" | "otherPod"> {
  const otherPod = podOf(process);
  if (otherPod !== undefined) return { otherPod };
  // Podman's cgroups have another prefix.
  return { container: /\/(?:docker-)?([0-9a-f]{12})[0-9a-f]{52}\b/.exec(process.cgroup)?.[1] };
}
