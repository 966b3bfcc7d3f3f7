import { readFileSync } from "node:fs";
import { loadKubeconfig } from "@trireme/client";
import { programError, tryProgramSync } from "@trireme/system";
import { Command, Option } from "commander";
import { exportKubeconfig, renewOnServer } from "../../shared/access/export-kubeconfig.ts";
import { mergeIntoFiles } from "../../shared/access/merge-kubeconfig.ts";
import { kubeconfigPath } from "../../lab/local/cluster-plan.ts";
import { renewAdministrator } from "../../lab/local/identities.ts";
import { STATE_ROOT, findCluster, readCluster } from "../../lab/local/state.ts";
import { isServer, kubeconfigFiles } from "../options/access-options.ts";
import {
  type ClusterOption,
  type DataDirOption,
  dataDirOption,
  hasCustomDataDir,
  withCluster,
} from "../options/cluster-option.ts";

interface KubeconfigOptions extends ClusterOption, DataDirOption {
  readonly renew?: boolean;
  readonly merge?: boolean;
  readonly useContext?: boolean;
  readonly kubeconfig?: string;
  readonly export?: boolean;
  readonly server?: string;
}

export function kubeconfigCommand(): Command {
  const command = new Command("kubeconfig")
    .description("print the path of the administrator's kubeconfig, or merge it into yours")
    .addOption(
      new Option("--renew", "replace its key and certificate, as after `tri user revoke admin`").conflicts([
        "merge",
        "kubeconfig",
      ]),
    )
    .option("--merge", "add a context to your kubeconfig; under sudo, to that of the calling user")
    .addOption(new Option("--use-context", "merge, and replace the current context").implies({ merge: true }))
    .option("--kubeconfig <file>", "the file to merge into (default: from KUBECONFIG, or ~/.kube/config)")
    .addOption(
      new Option("--export", "on a server: print a kubeconfig for another machine").conflicts([
        "renew",
        "merge",
        "useContext",
        "kubeconfig",
      ]),
    )
    .addOption(
      new Option(
        "--server <host>",
        "export with this HOST[:PORT] (default: the server's external address, or its address)",
      ).implies({ export: true }),
    )
    .addOption(dataDirOption());
  return withCluster(command).action(async (options: KubeconfigOptions) => {
    const { cluster, dataDir } = options;
    if (options.export) return void process.stdout.write(await exportKubeconfig(dataDir, options.server));
    const isOwnServer =
      cluster === "local" && isServer(dataDir) && (hasCustomDataDir(options) || !findCluster(cluster));
    const source = isOwnServer ? `${dataDir}/admin.kubeconfig` : kubeconfigPath(readCluster(cluster));
    if (options.renew) {
      await (isOwnServer ? renewOnServer(dataDir) : renewAdministrator(readCluster(cluster)));
      return void process.stdout.write("The kubeconfig has a new key. Replace its copies with --merge or --export.\n");
    }
    process.stdout.write(`${options.merge ? await merge(source, options) : source}\n`);
  });
}

async function merge(source: string, { kubeconfig, useContext }: KubeconfigOptions): Promise<string> {
  const generated = readFileSync(source, "utf8");
  const name = loadKubeconfig([source]).currentContext ?? "";
  becomeCaller();
  // Skip the files that Trireme generates: KUBECONFIG often points to one instead of the caller's own configuration.
  const files =
    kubeconfig === undefined
      ? kubeconfigFiles((path) => path !== source && !path.startsWith(`${STATE_ROOT}/`))
      : [kubeconfig];
  const { file, current } = await mergeIntoFiles(files, name, generated, useContext === true);
  const state =
    current === name
      ? "It is the current context."
      : `The current context is still "${current}"; --use-context changes it.`;
  return `Merged context "${name}" into ${file}. ${state}`;
}

/** Under sudo, switches to the calling user, so that the files are in that user's home and belong to that user. */
function becomeCaller(): void {
  const { SUDO_UID: uid, SUDO_GID: gid } = process.env;
  if (process.getuid?.() !== 0 || !uid || !gid || uid === "0") return;
  const entry = tryProgramSync(["getent", "passwd", uid]);
  if (entry.code !== 0) throw programError("getent passwd", entry);
  process.env.HOME = entry.stdout.split(":")[5];
  process.setgroups?.([]);
  process.setgid?.(Number(gid));
  process.setuid?.(Number(uid));
}
