import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import {
  type Ca,
  NODE_AUTHORITY_FILE,
  SEALING_FILE,
  applyRotation,
  createCa,
  createSealingRing,
  createSigningKey,
  ensureNodeAuthority,
  hostIdOf,
  issue,
  needsRenewal,
  publicKeyOf,
  readCa,
  readTrusted,
  readVirtualIp,
  renewKubeconfig,
  sharedFolderOf,
  sign,
  writeKeyPair,
  writePrivateFile,
} from "@trireme/pki";
import { ensureHostKey, knownServers, writeIfChanged } from "../files.ts";
import type { HostFile } from "../host-file.ts";
import { type Machine, PORTS } from "../machine.ts";
import type * as BusIdentities from "./bus-identities.ts";
import { AUTHORITIES, type CaName, type CertificatePlan, authoritiesOf, certificatesOf } from "./certificates.ts";
import { kubeconfigOf } from "./kubeconfig.ts";

/** Creates the keys that all servers share: CA, NATS signing, encryption and token keys. Idempotent. */
export async function createSharedKeys(host: Machine, cluster: string): Promise<void> {
  const shared = sharedFolderOf(`${host.dir}/pki`);
  for (const [name, cn] of Object.entries(AUTHORITIES)) {
    if (!existsSync(`${shared}/${name}.crt`)) writeKeyPair(shared, name, await createCa(cn));
  }
  await ensureNodeAuthority(`${host.dir}/pki`);
  if (!existsSync(`${shared}/bus.json`)) {
    const { createBusRoot } = await loadBusIdentities();
    writePrivateFile(`${shared}/bus.json`, JSON.stringify(createBusRoot(cluster)));
  }
  if (!existsSync(`${shared}/${SEALING_FILE}`)) writePrivateFile(`${shared}/${SEALING_FILE}`, createSealingRing());
  if (!existsSync(`${shared}/sa.key`)) writePrivateFile(`${shared}/sa.key`, await createSigningKey());
}

/** Issues the certificates and credentials of a server that are missing or outdated, using the shared keys. Idempotent. */
export async function createServerIdentities(host: Machine, file: HostFile): Promise<void> {
  const pki = `${host.dir}/pki`;
  const shared = sharedFolderOf(pki);
  await applyRotation(pki);
  const hostId = hostIdOf(publicKeyOf(await ensureHostKey(host.dir)));
  const authorities = new Map<CaName, Ca>([[NODE_AUTHORITY_FILE, await ensureNodeAuthority(pki)]]);
  for (const name of authoritiesOf(host)) {
    authorities.set(name, readCa(shared, name));
    writeIfChanged(`${pki}/${name}.crt`, readTrusted(pki, name));
  }
  const tlsSans = [...new Set([host.tlsSans ?? [], readVirtualIp(pki) ?? []].flat())];
  await Promise.all(
    certificatesOf({ ...host, tlsSans }, hostId, file.serviceCidr).map((plan) => ensureCertificate(plan, authorities)),
  );
  await ensureKubeconfig(host, file.cluster, readCa(shared, "ca"));
  const bus = await loadBusIdentities();
  bus.writeBusFiles(host, file.cluster, bus.readBusServers(pki) ?? knownServers(host.dir, file));
}

/** Loads the code for NATS on demand, because it adds to the startup time of each command. */
export function loadBusIdentities(): Promise<typeof BusIdentities> {
  return import("./bus-identities.ts");
}

/**
 * Writes a kubeconfig with cluster-admin rights. Root on a server has these rights anyway, since it can read the CA's
 * key.
 */
async function ensureKubeconfig(host: Machine, cluster: string, ca: Ca): Promise<void> {
  const path = `${host.dir}/admin.kubeconfig`;
  await renewKubeconfig(path, ca, Date.now());
  if (existsSync(path)) return;
  const { cert, key } = await issue({ ca, cn: "admin", o: "system:masters", client: true });
  const files = { ca: readFileSync(`${host.dir}/pki/ca.crt`), cert: Buffer.from(cert), key: Buffer.from(key) };
  writePrivateFile(path, kubeconfigOf(cluster, `https://${host.address}:${PORTS.https}`, files));
}

/**
 * Issues a certificate if it is missing, needs renewal, or its SANs or OU differ from the plan. An existing certificate
 * keeps its key, so that a running process never reads a mismatched pair.
 */
export async function ensureCertificate(plan: CertificatePlan, authorities: ReadonlyMap<CaName, Ca>): Promise<void> {
  const path = `${plan.dir}/${plan.file}`;
  const ca = authorities.get(plan.ca);
  if (ca === undefined) return;
  if (!existsSync(`${path}.crt`)) return writeKeyPair(plan.dir, plan.file, await issue({ ...plan, ca }));
  const cert = readFileSync(`${path}.crt`, "utf8");
  const parsed = new X509Certificate(cert);
  const isCurrent = hasExactly(parsed, plan.sans ?? []) && parsed.toLegacyObject().subject.OU === plan.ou;
  if (isCurrent && !needsRenewal(cert, ca, Date.now())) return;
  writePrivateFile(`${path}.crt`, await sign({ ...plan, ca }, publicKeyOf(readFileSync(`${path}.key`, "utf8"))));
}

function hasExactly(certificate: X509Certificate, sans: readonly string[]): boolean {
  const present = certificate.subjectAltName?.split(", ") ?? [];
  // An IPv6 address has several spellings.
  const has = (san: string): boolean =>
    isIP(san) ? certificate.checkIP(san) !== undefined : present.includes(`DNS:${san}`);
  return present.length === new Set(sans).size && sans.every(has);
}
