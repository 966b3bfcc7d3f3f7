import { existsSync, readFileSync, rmSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import {
  AUTHORITIES,
  type CaName,
  type CertificatePlan,
  createCluster,
  createServerIdentities,
  ensureCertificate,
  kubeconfigOf,
  readHostFile,
  storeFounder,
} from "@trireme/machine";
import {
  type Ca,
  NODE_AUTHORITY_FILE,
  readCa,
  readRotation,
  readTrusted,
  renewKubeconfig,
  rotateFiles,
  sharedFolderOf,
  validityOf,
  writePrivateFile,
} from "@trireme/pki";
import { findPrograms } from "../../shared/host/programs.ts";
import { type ClusterPlan, type HostPlan, kubeconfigPath } from "./cluster-plan.ts";

/**
 * Bootstraps the cluster on its servers unless a server already holds the cluster's keys, then issues any missing
 * admin and load balancer certificates. Nodes and later servers receive their certificates when they join.
 */
export async function createIdentities(plan: ClusterPlan): Promise<void> {
  for (const host of plan.servers) {
    const file = readHostFile(host.dir);
    // A newer release may need certificates that do not exist yet.
    if (file !== undefined) await createServerIdentities(host, file);
  }
  const holder = serverWithKeys(plan) ?? (await createNew(plan));
  await createClusterIdentities(plan, `${holder.dir}/pki`);
}

/** Replaces the administrator's keys and certificates, of the cluster and of its servers. */
export async function renewAdministrator(plan: ClusterPlan): Promise<void> {
  const holder = serverWithKeys(plan);
  if (holder === undefined) throw new TriremeError("NotFound", `no server of cluster "${plan.name}" has the CA's key`);
  const ca = readCa(sharedFolderOf(`${holder.dir}/pki`), "ca");
  for (const { dir } of plan.servers) await renewKubeconfig(`${dir}/admin.kubeconfig`, ca, Date.now(), true);
  for (const path of [`${plan.dir}/pki/admin.crt`, kubeconfigPath(plan)]) rmSync(path, { force: true });
  await createClusterIdentities(plan, `${holder.dir}/pki`);
}

/** Returns a server with the newest CA. A server that was lost before a rotation still has the old one. */
function serverWithKeys(plan: ClusterPlan): HostPlan | undefined {
  const createdMs = ({ dir }: HostPlan): number => validityOf(readTrusted(`${dir}/pki`, "ca")).fromMs;
  const joined = plan.servers.filter((host) => readHostFile(host.dir)?.phase === "joined");
  return joined.toSorted((a, b) => createdMs(b) - createdMs(a))[0];
}

async function createNew(plan: ClusterPlan): Promise<HostPlan> {
  const [first, ...others] = plan.servers;
  if (first === undefined) {
    throw new TriremeError(
      "BadRequest",
      `cluster "${plan.name}" has only bare hosts: run ./tri server or ./tri agent on them with ./tri local exec`,
    );
  }
  if (existsSync(`${plan.dir}/pki/ca.crt`)) {
    throw new TriremeError(
      "NotFound",
      `all servers of cluster "${plan.name}" have lost their data directories: restore a backup with ./tri cluster restore, or delete the ` +
        `cluster with ./tri down --purge --cluster ${plan.name}`,
    );
  }
  await createCluster(first, plan.name, storeFounder(findPrograms()), others);
  return first;
}

/** Issues the certificates in the cluster directory. Reissues them if the CA has changed, e.g. after a restore. */
async function createClusterIdentities(plan: ClusterPlan, serverPki: string): Promise<void> {
  const shared = sharedFolderOf(serverPki);
  const dir = `${plan.dir}/pki`;
  const authorities = new Map<CaName, Ca>();
  for (const name of [...(Object.keys(AUTHORITIES) as CaName[]), NODE_AUTHORITY_FILE] as const) {
    authorities.set(name, readCa(shared, name));
  }
  const rotation = readRotation(serverPki);
  const own = existsSync(`${dir}/ca.crt`) ? readFileSync(`${dir}/ca.crt`, "utf8") : undefined;
  if (rotation !== undefined && own?.includes(rotation.old.ca)) await rotateFiles(dir, kubeconfigPath(plan), rotation);
  if (existsSync(`${dir}/ca.crt`) && readFileSync(`${dir}/ca.crt`, "utf8") !== readTrusted(serverPki, "ca")) {
    rmSync(dir, { recursive: true });
    rmSync(kubeconfigPath(plan), { force: true });
  }
  for (const name of authorities.keys()) ensureFile(`${dir}/${name}.crt`, () => readTrusted(serverPki, name));
  await Promise.all(clusterCertificates(plan).map((certificate) => ensureCertificate(certificate, authorities)));
  await renewKubeconfig(kubeconfigPath(plan), readCa(shared, "ca"), Date.now());
  ensureFile(kubeconfigPath(plan), () =>
    kubeconfigOf(plan.name, `https://127.0.0.1:${plan.shape.httpsPort}`, {
      ca: readFileSync(`${dir}/ca.crt`),
      cert: readFileSync(`${dir}/admin.crt`),
      key: readFileSync(`${dir}/admin.key`),
    }),
  );
}

/** The certificates of the administrator, the load balancer and the store's operator. */
export function clusterCertificates(plan: ClusterPlan): CertificatePlan[] {
  const dir = `${plan.dir}/pki`;
  return [
    { dir, file: "admin", ca: "ca", cn: "admin", o: "system:masters", client: true },
    { dir, file: "balancer", ca: "ca", cn: "system:trireme-balancer", client: true },
    { dir, file: "operator", ca: "store-ca", cn: "operator", o: "trireme:operators", client: true },
  ];
}

function ensureFile(path: string, content: () => string | Uint8Array): void {
  if (!existsSync(path)) writePrivateFile(path, content());
}
