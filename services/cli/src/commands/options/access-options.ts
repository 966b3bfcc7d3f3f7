import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { hasCode } from "@trireme/base";
import { type Kubeconfig, clusterOfContext, contextSettings, loadKubeconfig } from "@trireme/client";
import { sharedFolderOf } from "@trireme/pki";
import { type Command, Option } from "commander";
import { type Access, createAccess } from "../../shared/access/access.ts";
import { chooseCluster } from "../../shared/access/choose-cluster.ts";
import { contextServers, failoverAddresses } from "../../shared/access/context-servers.ts";
import { serverAccess } from "../../shared/access/server-access.ts";
import { requireReadableDataDir } from "../../shared/doctor/root.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { adminAccess, localClusterAt } from "../../lab/local/api.ts";
import { clusterFile, readCluster, requireReadable } from "../../lab/local/state.ts";
import { type DataDirOption, dataDirOption, hasCustomDataDir } from "./cluster-option.ts";
import { expiryWarning } from "./expiry.ts";

/** Sources of credentials: a kubeconfig, a local cluster or a server's data directory. */
export interface AccessOptions extends DataDirOption {
  readonly cluster?: string | undefined;
  /** Whether the command line has `--cluster`. TRIREME_CLUSTER does not count. */
  readonly isClusterNamed?: boolean | undefined;
  readonly kubeconfig?: string | undefined;
  readonly context?: string | undefined;
}

/** Adds the options that select a cluster and credentials. */
export function withAccess(command: Command): Command {
  return command
    .option("--context <name>", "context of the kubeconfig")
    .option("--kubeconfig <file>", "kubeconfig (default: the files in KUBECONFIG, or ~/.kube/config)")
    .addOption(new Option("--cluster <name>", "name of a local cluster on this machine").env("TRIREME_CLUSTER"))
    .on("option:cluster", () => command.setOptionValue("isClusterNamed", true))
    .addOption(dataDirOption());
}

/** Runs `work` with access to the selected cluster. */
export async function withClient<T>(options: AccessOptions, work: (access: Access) => Promise<T>): Promise<T> {
  return runAndClose(await openAccess(options, false), work);
}

/** Like {@link withClient}, for commands that change machines or keys. See {@link chooseCluster}. */
export async function asAdministrator<T>(options: AccessOptions, work: (access: Access) => Promise<T>): Promise<T> {
  return runAndClose(await openAccess(options, true), work);
}

/** Returns the paths of the caller's kubeconfig files, which may not exist. */
export function kubeconfigFiles(accept: (path: string) => boolean = () => true): string[] {
  const listed = (process.env.KUBECONFIG ?? "").split(delimiter).filter((path) => path !== "" && accept(path));
  return listed.length > 0 ? listed : [join(homedir(), ".kube/config")];
}

export function isServer(dataDir: string): boolean {
  return existsSync(sharedFolderOf(`${dataDir}/pki`));
}

async function runAndClose<T>(access: Access, work: (access: Access) => Promise<T>): Promise<T> {
  try {
    return await work(access);
  } catch (cause) {
    if (!hasCode(cause, "Unauthorized")) throw cause;
    throw new CliError(problemsOf(cause, access.client.currentServer), { cause });
  } finally {
    access.client.close();
  }
}

async function openAccess(options: AccessOptions, isAdministrative: boolean): Promise<Access> {
  const { cluster, context, dataDir, kubeconfig } = options;
  if (context !== undefined || kubeconfig !== undefined) {
    if (cluster !== undefined && cluster !== process.env.TRIREME_CLUSTER) {
      throw cliError("usage", "--cluster cannot be combined with --context or --kubeconfig");
    }
    const files = kubeconfig === undefined ? kubeconfigFiles().filter(existsSync) : [kubeconfig];
    return contextAccess(loadKubeconfig(files), context);
  }
  if (cluster !== undefined) {
    const { KUBECONFIG, TRIREME_CLUSTER } = process.env;
    if (KUBECONFIG && cluster === TRIREME_CLUSTER && dirname(KUBECONFIG) !== dirname(clusterFile(cluster)))
      process.stderr.write(`Acting as the administrator of TRIREME_CLUSTER=${cluster}. Unset it to use KUBECONFIG\n`);
    return localAccess(cluster);
  }
  return selectsDataDir(options) ? ownServerAccess(dataDir) : defaultAccess(dataDir, isAdministrative);
}

/** TRIREME_DATA_DIR selects a cluster only on a server. It is also set on nodes, which need a kubeconfig. */
export function selectsDataDir(options: DataDirOption): boolean {
  return hasCustomDataDir(options) && (options.dataDir !== process.env.TRIREME_DATA_DIR || isServer(options.dataDir));
}

async function defaultAccess(dataDir: string, isAdministrative: boolean): Promise<Access> {
  const config = loadKubeconfig(kubeconfigFiles().filter(existsSync));
  const name = config.currentContext;
  const isFromEnvironment = Boolean(process.env.KUBECONFIG);
  if (isFromEnvironment && name === undefined && !(isAdministrative && isServer(dataDir))) {
    const problem = config.files.length === 0 ? "no such file" : "no current context; add --context";
    throw cliError("invalid-kubeconfig", `KUBECONFIG=${process.env.KUBECONFIG}: ${problem}`, {
      place: process.env.KUBECONFIG,
    });
  }
  const { address, context } = describeContext(config);
  const own = isServer(dataDir) ? "server" : existsSync(clusterFile("local")) ? "local" : undefined;
  const chosen = chooseCluster({ own, context }, isAdministrative);
  if (chosen === "context") return contextAccess(config);
  if (chosen === undefined) {
    requireReadable("local");
    requireReadableDataDir(dataDir);
    throw cliError(
      "no-cluster",
      `no cluster: ${dataDir} is not a server's data directory (--data-dir), KUBECONFIG is not set, and no local cluster exists`,
    );
  }
  const access = chosen === "server" ? await ownServerAccess(dataDir) : localAccess("local");
  if (name !== undefined && address !== access.client.currentServer) {
    process.stderr.write(`Using the cluster of this machine. For the current context, add --context ${name}\n`);
  }
  return access;
}

/** Returns the `host:port` of a context, and the facts by which {@link chooseCluster} selects it. */
export function describeContext(config: Kubeconfig, name = config.currentContext) {
  const cluster = clusterOfContext(config, name ?? "");
  const address = URL.parse(cluster.server)?.host ?? "";
  const isTrireme = cluster.name.startsWith("trireme-") || localClusterAt(address) !== undefined;
  const isFromEnvironment = Boolean(process.env.KUBECONFIG);
  return { address, context: name === undefined ? undefined : { name, isFromEnvironment, isTrireme } };
}

/** With HTTP/2, concurrent reads need one TLS handshake instead of one each. */
const localAccess = (cluster: string): Access => adminAccess(readCluster(cluster), undefined, true);
const ownServerAccess = (dataDir: string): Promise<Access> => serverAccess(dataDir, true);

async function contextAccess(config: Kubeconfig, context = config.currentContext): Promise<Access> {
  const settings = contextSettings(config, context);
  const warning = expiryWarning(settings, Date.now());
  if (warning !== undefined) process.stderr.write(`${warning}\n`);
  const listed = contextServers(config, context ?? "");
  const address = `${settings.host}:${settings.port}`;
  const servers = await failoverAddresses(address, listed);
  // Any other address may be that of a proxy without HTTP/2.
  const isDirect = listed.length > 0 || localClusterAt(address) !== undefined;
  return createAccess(servers, settings.tls, isDirect ? { ...settings, http2: true } : settings);
}
