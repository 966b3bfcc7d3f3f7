import { existsSync, readFileSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { PORTS } from "@trireme/machine";
import { sharedFolderOf } from "@trireme/pki";
import { type Command, Option } from "commander";
import { parse } from "yaml";
import { type Access, createAccess, serverAccess } from "../access/access.ts";
import { adminAccess } from "../local/api.ts";
import { findCluster, readCluster } from "../local/state.ts";
import { dataDirOption } from "./machine.ts";

/** Sources of administrator credentials: a local cluster, a server's data directory or a kubeconfig. */
export interface AccessOptions {
  readonly dataDir: string;
  readonly cluster?: string | undefined;
  readonly kubeconfig?: string | undefined;
}

/** Adds the options that select a cluster and credentials. */
export function withAccess(command: Command): Command {
  return command
    .addOption(dataDirOption())
    .addOption(new Option("--cluster <name>", "name of a local cluster on this machine").env("TRIREME_CLUSTER"))
    .addOption(new Option("--kubeconfig <file>", "an administrator's kubeconfig").env("KUBECONFIG"));
}

/** Runs `work` with administrator access. */
export async function withClient<T>(options: AccessOptions, work: (access: Access) => Promise<T>): Promise<T> {
  const access = await openAccess(options);
  try {
    return await work(access);
  } finally {
    access.client.close();
  }
}

async function openAccess(options: AccessOptions): Promise<Access> {
  const { cluster, dataDir, kubeconfig } = options;
  if (cluster !== undefined) return adminAccess(readCluster(cluster));
  if (existsSync(sharedFolderOf(`${dataDir}/pki`))) return serverAccess(dataDir);
  if (kubeconfig !== undefined && kubeconfig !== "") return kubeconfigAccess(kubeconfig);
  const local = findCluster("local");
  if (local !== undefined) return adminAccess(local);
  throw new TriremeError(
    "NotFound",
    `no cluster: ${dataDir} is not a server's data directory (--data-dir), KUBECONFIG is not set, and no local cluster exists`,
  );
}

/** The kubeconfig fields that `tri` reads. */
interface Kubeconfig {
  readonly "current-context"?: string;
  readonly contexts?: readonly { name: string; context: { cluster: string; user: string } }[];
  readonly clusters?: readonly { name: string; cluster: Record<string, string | undefined> }[];
  readonly users?: readonly { name: string; user: Record<string, string | undefined> }[];
}

function kubeconfigAccess(path: string): Access {
  const config = parse(readFileSync(path, "utf8")) as Kubeconfig;
  const context = config.contexts?.find((one) => one.name === config["current-context"])?.context;
  const cluster = config.clusters?.find((one) => one.name === context?.cluster)?.cluster;
  const user = config.users?.find((one) => one.name === context?.user)?.user;
  const field = (from: Record<string, string | undefined> | undefined, name: string): string => {
    const inline = from?.[`${name}-data`];
    if (inline !== undefined) return Buffer.from(inline, "base64").toString();
    const file = from?.[name];
    if (file !== undefined) return readFileSync(file, "utf8");
    throw new TriremeError("Invalid", `${path}: the current context has no ${name}`);
  };
  const url = new URL(cluster?.["server"] ?? "");
  return createAccess([`${url.hostname}:${url.port || PORTS.https}`], {
    ca: field(cluster, "certificate-authority"),
    cert: field(user, "client-certificate"),
    key: field(user, "client-key"),
  });
}
