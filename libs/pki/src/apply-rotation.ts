import { X509Certificate, randomBytes } from "node:crypto";
import { existsSync, readFileSync, readdirSync, rmSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { createCa, rekey } from "./ca.ts";
import { readCa, readKeyPair, writeChanged, writeKeyPair } from "./files.ts";
import { deriveNodeAuthority, ensureNodeAuthority } from "./node-authority.ts";
import { isAdministrator, rekeyKubeconfig } from "./renew.ts";
import {
  AUTHORITY_FILES,
  type Rotation,
  SHARED_KEY_FILES,
  bundleOf,
  readRotation,
  replacesKeysNow,
  rotationFileOf,
} from "./rotation.ts";
import { ROUTE_CERTIFICATE } from "./server-identity.ts";
import { sharedFolderOf } from "./shared-folder.ts";

const AUTHORITY_DATA = /(?<=certificate-authority-data"?: ?"?)[A-Za-z0-9+/=]+/g;

/** Retired and pending keys of tokens, which verify tokens beside `sa.key`. */
const OTHER_TOKEN_KEY = /^sa-.+\.(?:key|pub)$/;

/** Creates the CAs that replace those of a server. Writes nothing. */
export async function createRotation(pkiDir: string): Promise<Rotation> {
  const id = randomBytes(4).toString("hex");
  // Distinct names, because a certificate without key identifiers is matched with its issuer by name.
  const create = (name: string) => createCa(`trireme-${name}-${id}`);
  const [ca, store, peer] = await Promise.all([create("ca"), create("store-ca"), create("peer-ca")]);
  const old = Object.fromEntries(AUTHORITY_FILES.map((name) => [name, readCa(sharedFolderOf(pkiDir), name).cert]));
  const next = { ca, "node-ca": await deriveNodeAuthority(ca), "store-ca": store, "peer-ca": peer };
  return { id, phase: "trust", old: old as Rotation["old"], next };
}

/**
 * Brings a server's files to the phase of its stored rotation, if it has one. Idempotent, and completes an interrupted
 * run, which may have left a key without its certificate.
 */
export async function applyRotation(pkiDir: string): Promise<void> {
  const rotation = readRotation(pkiDir);
  if (rotation === undefined) return;
  if (rotation.phase !== "trust") {
    for (const name of AUTHORITY_FILES) {
      writeChanged(join(sharedFolderOf(pkiDir), `${name}.key`), rotation.next[name].key);
      writeChanged(join(sharedFolderOf(pkiDir), `${name}.crt`), rotation.next[name].cert);
    }
  }
  if (replacesKeysNow(rotation)) {
    const shared = sharedFolderOf(pkiDir);
    for (const name of SHARED_KEY_FILES) writeChanged(join(shared, name), rotation.all.files[name]);
    for (const name of readdirSync(shared)) if (OTHER_TOKEN_KEY.test(name)) rmSync(join(shared, name));
  }
  await ensureNodeAuthority(pkiDir);
  await rotateFiles(pkiDir, join(pkiDir, "..", "admin.kubeconfig"), rotation);
  if (rotation.phase === "done") rmSync(rotationFileOf(pkiDir), { force: true });
}

/** Brings the CA bundles and key pairs in `dir`, and an administrator's kubeconfig, to a phase. Idempotent. */
export async function rotateFiles(dir: string, kubeconfig: string, rotation: Rotation): Promise<void> {
  for (const name of AUTHORITY_FILES) writeChanged(join(dir, `${name}.crt`), bundleOf(rotation, name));
  const leaves = leavesIn(dir);
  for (const leaf of rotation.phase === "trust" ? [] : leaves) {
    const { cert, key } = readKeyPair(dir, leaf);
    const parsed = new X509Certificate(cert);
    const issuer = AUTHORITY_FILES.find((name) => parsed.verify(new X509Certificate(rotation.old[name]).publicKey));
    // The other servers have pinned the key of the NATS routes.
    const kept = leaf === ROUTE_CERTIFICATE ? key : undefined;
    if (issuer !== undefined) writeKeyPair(dir, leaf, await rekey(cert, rotation.next[issuer], kept));
  }
  // Processes reload their CAs when their certificate changes.
  const now = new Date();
  for (const leaf of leaves) utimesSync(join(dir, `${leaf}.crt`), now, now);
  if (!existsSync(kubeconfig)) return;
  writeChanged(kubeconfig, await rotateKubeconfig(readFileSync(kubeconfig, "utf8"), rotation));
}

/** Returns the names of the leaf certificates in a directory: those with a private key next to them. */
export function leavesIn(dir: string): string[] {
  return readdirSync(dir)
    .filter((file) => file.endsWith(".crt"))
    .map((file) => file.slice(0, -".crt".length))
    .filter((name) => existsSync(join(dir, `${name}.key`)));
}

/** Replaces the cluster's CA and the administrator's key pair in a kubeconfig, and keeps the rest. */
async function rotateKubeconfig(text: string, rotation: Rotation): Promise<string> {
  const decode = (data: string): string => Buffer.from(data, "base64").toString();
  const result = text.replace(AUTHORITY_DATA, (data) =>
    decode(data).includes(rotation.old.ca) ? btoa(bundleOf(rotation, "ca")) : data,
  );
  if (rotation.phase === "trust") return result;
  return rekeyKubeconfig(result, rotation.next.ca, (cert) => isAdministrator(cert, rotation.old.ca));
}
