import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync, readdirSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { CONFIGMAPS } from "@trireme/api";
import { type Clock, errorFrom } from "@trireme/base";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import {
  type Ca,
  ROUTE_CERTIFICATE,
  VIRTUAL_IP_FILE,
  clientCertificatesOf,
  decideRenewal,
  leavesIn,
  needsRenewal,
  readCa,
  readVirtualIp,
  renewKubeconfig,
  resign,
  resignWithAddress,
  sharedFolderOf,
  validityOf,
  writePrivateFile,
} from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { credentialOfCertificate } from "../auth/client-certificate.ts";
import type { CredentialRecords } from "../auth/credential-records.ts";
import { virtualIpIn } from "../registry/allocation/external-addresses.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** Delay before the first check, so that it does not slow down startup. */
const FIRST_CHECK_MS = 5_000;
const RETRY_MS = 10_000;

/**
 * Renews the certificates of this server's components (store, peers, NATS, API) for the same keys and subjects, and
 * its `admin.kubeconfig`. The processes reload the files themselves. Returns a function that stops the renewal.
 */
export function startCertificateRenewal(
  pkiDir: string,
  records: CredentialRecords,
  clock: Clock,
  log: Logger,
): () => void {
  let stopped = false;
  let cancel: (() => void) | undefined;
  /** Number of consecutive checks that left a certificate still due for renewal. */
  let failures = 0;
  const renewAll = async (): Promise<void> => {
    for (const name of leavesIn(pkiDir)) {
      try {
        if (!(await renewCertificate(pkiDir, name, clock.now()))) continue;
        log.info("certificate renewed", { name });
        if (name === ROUTE_CERTIFICATE) reloadNats(pkiDir);
      } catch (thrown) {
        log.warn("failed to renew certificate", { name, err: errorFrom(thrown) });
      }
    }
    try {
      const path = join(pkiDir, "..", "admin.kubeconfig");
      if (await renewOwnKubeconfig(path, pkiDir, records, clock.now())) log.info("kubeconfig renewed", { path });
    } catch (thrown) {
      log.warn("failed to renew kubeconfig", { err: errorFrom(thrown) });
    }
    if (!stopped) schedule();
  };
  const schedule = (): void => {
    const validities = leavesIn(pkiDir).flatMap((name) => readValidity(pkiDir, name, log) ?? []);
    const now = clock.now();
    failures = decideRenewal(validities, [], now).certificates ? failures + 1 : 0;
    cancel = clock.after(decideRenewal(validities, [], now, failures).lookInMs, () => void renewAll());
  };
  cancel = clock.after(FIRST_CHECK_MS, () => void renewAll());
  return () => {
    stopped = true;
    cancel?.();
  };
}

/**
 * Renews a server's kubeconfig if it is due, and returns whether it did. The replaced certificate loses its record, so
 * that its expiry raises no alert. If a copy of it is in use elsewhere, the next request records it again.
 */
export async function renewOwnKubeconfig(
  path: string,
  pkiDir: string,
  records: CredentialRecords,
  nowMs: number,
): Promise<boolean> {
  const read = (): string[] => (existsSync(path) ? clientCertificatesOf(readFileSync(path, "utf8")) : []);
  const before = read();
  if (!(await renewKubeconfig(path, readCa(sharedFolderOf(pkiDir), "ca"), nowMs))) return false;
  const kept = read();
  for (const cert of before.filter((one) => !kept.includes(one)))
    await records.forget(credentialOfCertificate(new X509Certificate(cert).toLegacyObject()));
  return true;
}

/** Keeps the virtual IP in the API's certificate. The cache must have synced. Returns a function that stops it. */
export function followVirtualIp(pkiDir: string, cache: WatchCache, clock: Clock, log: Logger): () => void {
  let stopped = false;
  let cancel: (() => void) | undefined;
  let running = Promise.resolve();
  const update = (): void => {
    cancel?.();
    running = running
      .then(() => (stopped ? undefined : certifyVirtualIp(pkiDir, virtualIpIn(cache))))
      .catch((err: unknown) => {
        log.warn("failed to add the virtual IP to the certificate", { err });
        cancel = clock.after(RETRY_MS, update);
      });
  };
  const key = `${SETTINGS_CONFIGMAP.namespace}/${SETTINGS_CONFIGMAP.name}`;
  cache.subscribe(CONFIGMAPS, { onEvent: ({ path }) => path === key && update(), onReset: update });
  update();
  return () => {
    stopped = true;
  };
}

/** A previous address stays in the certificate until the server's next start, because it may also be a `--tls-san`. */
export async function certifyVirtualIp(pkiDir: string, address: string | undefined): Promise<void> {
  const path = join(pkiDir, "apiserver.crt");
  const before = readFileSync(path, "utf8");
  const parsed = new X509Certificate(before);
  if (address !== undefined && parsed.checkIP(address) === undefined) {
    const ca = authorityOf(sharedFolderOf(pkiDir), parsed);
    const after = ca && (await resignWithAddress(before, ca, address));
    if (after === undefined || readFileSync(path, "utf8") !== before) throw new Error("the CA is being rotated");
    writePrivateFile(path, after);
  }
  if (readVirtualIp(pkiDir) !== address) writePrivateFile(join(pkiDir, VIRTUAL_IP_FILE), address ?? "");
}

/** Touches `nats.crt`, which makes the supervisor reload nats-server. */
function reloadNats(pkiDir: string): void {
  const path = join(pkiDir, "nats.crt");
  const now = new Date();
  if (existsSync(path)) utimesSync(path, now, now);
}

function readValidity(pkiDir: string, name: string, log: Logger): ReturnType<typeof validityOf> | undefined {
  try {
    return validityOf(readFileSync(join(pkiDir, `${name}.crt`)));
  } catch (thrown) {
    log.warn("failed to read certificate", { name, err: errorFrom(thrown) });
    return undefined;
  }
}

/** Renews a certificate if it is due. Returns whether it was renewed. */
export async function renewCertificate(pkiDir: string, name: string, nowMs: number): Promise<boolean> {
  const path = join(pkiDir, `${name}.crt`);
  const before = readFileSync(path, "utf8");
  if (!decideRenewal([validityOf(before)], [], nowMs).certificates) return false;
  const ca = authorityOf(sharedFolderOf(pkiDir), new X509Certificate(before));
  if (ca === undefined || !needsRenewal(before, ca, nowMs)) return false;
  writePrivateFile(path, await resign(before, ca));
  return true;
}

/** Returns the CA that signed a certificate. */
function authorityOf(shared: string, leaf: X509Certificate): Ca | undefined {
  const names = readdirSync(shared)
    .filter((file) => file.endsWith(".crt") && existsSync(join(shared, file.replace(/crt$/, "key"))))
    .map((file) => file.slice(0, -".crt".length));
  const name = names.find((it) => leaf.verify(new X509Certificate(readFileSync(join(shared, `${it}.crt`))).publicKey));
  return name === undefined ? undefined : readCa(shared, name);
}
