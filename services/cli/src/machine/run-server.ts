import { TriremeError } from "@trireme/base";
import {
  type HostFile,
  type JoinOptions,
  type Machine,
  PORTS,
  type Programs,
  becomeMember,
  createCluster,
  createServerIdentities,
  joinCluster,
  joinedFile,
  readHostFile,
  readLivePid,
  removedReason,
  waitReady,
  writeHostFile,
  writeRunFiles,
} from "@trireme/machine";
import { serverAccess } from "../access/server-access.ts";
import { deleteMachineRecord } from "../access/remove.ts";
import { createProgress } from "../progress.ts";
import { startForeground } from "./foreground.ts";

/**
 * Runs a server in the foreground: creates a cluster, joins one, or restarts a server that has joined. Returns the
 * supervisor's exit code.
 */
export async function runServer(
  host: Machine,
  options: { readonly cluster: string; readonly joinOptions?: JoinOptions | undefined },
  programs: Programs,
): Promise<number> {
  const progress = createProgress();
  const removed = removedReason(host);
  if (removed !== undefined) {
    throw new TriremeError("Conflict", `server "${host.name}" was ${removed.reason}; ${removed.remedy}`);
  }
  const file = await fileOf(host, options.cluster, options.joinOptions);
  // A newer release may need certificates that do not exist yet.
  await createServerIdentities(host, file);
  writeRunFiles(host, file, programs);
  if (file.phase === "joined") {
    const supervisor = startForeground(host, programs);
    await Promise.race([supervisor.ended, waitReady(host)]);
    process.stdout.write(
      `server "${host.name}" of cluster "${file.cluster}" serves at https://${host.address}:${PORTS.https}\n`,
    );
    return supervisor.ended;
  }
  let supervisor: ReturnType<typeof startForeground> | undefined;
  const start = async (): Promise<void> => {
    supervisor ??= startForeground(host, programs);
  };
  try {
    await becomeMember(
      host,
      file,
      { isRunning: () => readLivePid(`${host.dir}/run/store.pid`) !== undefined, start },
      progress.note,
    );
    const { replace } = file;
    if (replace !== undefined && replace !== host.name) {
      const access = await serverAccess(host.dir);
      await deleteMachineRecord(access, replace, "server").finally(() => access.client.close());
    }
    const joined = joinedFile(file);
    writeHostFile(host.dir, joined);
    writeRunFiles(host, joined, programs);
    await start();
    supervisor?.reload();
    await waitReady(host);
  } catch (thrown) {
    supervisor?.end();
    throw thrown;
  }
  process.stdout.write(`server "${host.name}" has joined cluster "${file.cluster}"\n`);
  return supervisor?.ended ?? 1;
}

async function fileOf(host: Machine, cluster: string, joinOptions: JoinOptions | undefined): Promise<HostFile> {
  const found = readHostFile(host.dir);
  if (found !== undefined) {
    checkIdentity(host, found);
    return found;
  }
  return joinOptions === undefined ? createCluster(host, cluster) : joinCluster(host, joinOptions);
}

/** Throws Conflict if the data directory belongs to another machine. */
export function checkIdentity(host: Machine, file: HostFile): void {
  if (file.name === host.name && file.role === host.role && file.address === host.address) return;
  throw new TriremeError(
    "Conflict",
    `${host.dir} belongs to ${file.role} "${file.name}" at ${file.address}, not to ${host.role} "${host.name}" at ` +
      `${host.address}; use the same --name and --address, or another --data-dir`,
  );
}
