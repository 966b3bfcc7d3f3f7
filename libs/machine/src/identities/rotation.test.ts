import { X509Certificate } from "node:crypto";
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { contextSettings, loadKubeconfig } from "@trireme/client";
import {
  ROTATION_PHASES,
  type Rotation,
  acceptsRotation,
  certificatesIn,
  createRotation,
  leavesIn,
  readKeyPair,
  readRotation,
  readSharedFolder,
  rotationFileOf,
  caFromPem,
  writePrivateFile,
  writeSharedFolder,
} from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { createCluster } from "../join/create-cluster.ts";
import { certificatesOf } from "./certificates.ts";
import { createServerIdentities } from "./server-identities.ts";

function newHost() {
  const dir = mkdtempSync(`${tmpdir()}/rotation-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return { name: "server1", role: "server", withNode: true, address: "192.0.2.1", dir, cgroup: "/test" } as const;
}

async function newServer() {
  const host = newHost();
  const file = await createCluster(host, "test", async () => {});
  const pki = `${host.dir}/pki`;
  const start = (rotation: Rotation): Promise<void> => {
    writePrivateFile(rotationFileOf(pki), JSON.stringify(rotation));
    return createServerIdentities(host, file);
  };
  return { host, file, pki, start, rotation: await createRotation(pki) };
}

/** Returns each certificate of a server, with the bundle that its peers verify it with. Throws if a key does not match. */
function identitiesOf(host: ReturnType<typeof newHost>): { cert: string; bundle: string }[] {
  const { tls } = contextSettings(loadKubeconfig([`${host.dir}/admin.kubeconfig`]));
  const found = certificatesOf(host, "", "10.96.0.0/16").map(({ dir, file, ca }) => ({
    ...readKeyPair(dir, file),
    bundle: readFileSync(`${dir}/${ca}.crt`, "utf8"),
  }));
  found.push({ cert: String(tls.cert), key: String(tls.key), bundle: String(tls.ca) });
  for (const { cert, key } of found) caFromPem(cert, key);
  return found;
}

/** Returns the distinct results of verifying the certificates of `client` with the bundles of `server`. */
function verdicts(server: ReturnType<typeof identitiesOf>, client: typeof server): boolean[] {
  const verify = (cert: string, bundle: string): boolean =>
    certificatesIn(bundle).some((ca) => new X509Certificate(cert).verify(new X509Certificate(ca).publicKey));
  return [...new Set(client.map(({ cert }, i) => verify(cert, server[i]!.bundle)))];
}

it("lets adjacent phases accept each other, and rejects the old certificates in the end", async () => {
  const { host, pki, start, rotation } = await newServer();
  const first = identitiesOf(host);
  let previous = first;
  for (const phase of ROTATION_PHASES) {
    await start({ ...rotation, phase });
    const current = identitiesOf(host);
    expect([...verdicts(previous, current), ...verdicts(current, previous)], phase).toEqual([true, true]);
    expect(readFileSync(`${pki}/shared/ca.crt`, "utf8") === rotation.old.ca, phase).toBe(phase === "trust");
    previous = current;
  }
  expect(verdicts(previous, first)).toEqual([false]);
  expect(readRotation(pki)).toBeUndefined();
});

it("repairs keys that were replaced without their certificates", async () => {
  const { host, pki, start, rotation } = await newServer();
  writePrivateFile(`${pki}/shared/ca.key`, rotation.next.ca.key);
  for (const leaf of leavesIn(pki)) copyFileSync(`${pki}/host.key`, `${pki}/${leaf}.key`);
  await start({ ...rotation, phase: "issue" });
  expect(verdicts(identitiesOf(host), identitiesOf(host))).toEqual([true]);
});

it.each(ROTATION_PHASES)("starts a joining or restored server in the phase %s", async (phase) => {
  const { host, file, pki, start, rotation } = await newServer();
  await start({ ...rotation, phase });
  const other = newHost();
  writeSharedFolder(`${other.dir}/pki`, readSharedFolder(pki));
  await createServerIdentities(other, file);
  expect(identitiesOf(other).map(({ bundle }) => bundle)).toEqual(identitiesOf(host).map(({ bundle }) => bundle));
  expect(verdicts(identitiesOf(host), identitiesOf(other))).toEqual([true]);
});

it("never returns to an earlier phase, and rejects a second rotation", async () => {
  const { pki, rotation } = await newServer();
  const { ca } = rotation.old;
  expect(acceptsRotation(ca, undefined, rotation)).toBe(true);
  expect(acceptsRotation(ca, rotation, rotation)).toBe(true);
  expect(acceptsRotation(ca, { ...rotation, phase: "issue" }, rotation)).toBe(false);
  expect(acceptsRotation(rotation.next.ca.cert, undefined, rotation)).toBe(false);
  const second = await createRotation(pki);
  expect(() => acceptsRotation(ca, rotation, second)).toThrow("another rotation");
  expect(() => acceptsRotation(rotation.next.ca.cert, undefined, second)).toThrow("another rotation");
});
