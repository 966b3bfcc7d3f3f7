import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock as clock } from "@trireme/base";
import { createCa, issue, readCa, readVirtualIp, sharedFolderOf, writeKeyPair, writePrivateFile } from "@trireme/pki";
import { createMemoryStore } from "@trireme/store-client";
import { silentLogger as log } from "@trireme/telemetry";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { credentialOfCertificate } from "../auth/client-certificate.ts";
import { CredentialRecords } from "../auth/credential-records.ts";
import { CREDENTIALS } from "../storage/keys.ts";
import { WatchCache } from "../storage/watch-cache.ts";
import { certifyVirtualIp, renewCertificate, renewOwnKubeconfig } from "./server-renewal.ts";

const DAY_MS = 86_400_000;
const dir = mkdtempSync(join(tmpdir(), "trireme-server-renewal-"));
afterAll(() => rmSync(dir, { recursive: true }));

beforeAll(async () => {
  for (const name of ["ca", "store-ca"]) {
    const ca = await createCa(name);
    writeKeyPair(sharedFolderOf(dir), name, ca);
    writePrivateFile(join(dir, `${name}.crt`), ca.cert);
    writeKeyPair(dir, `of-${name}`, await issue({ ca, cn: `part of ${name}`, sans: ["10.0.0.1"], server: true }));
  }
  writeKeyPair(dir, "foreign", await issue({ ca: await createCa("ca"), cn: "foreign", server: true }));
});

const read = (name: string): X509Certificate => new X509Certificate(readFileSync(join(dir, `${name}.crt`)));

it("the renewal of a server's kubeconfig deletes the record of the replaced certificate", async () => {
  const store = createMemoryStore();
  const cache = new WatchCache({ store, resources: [CREDENTIALS], clock, log });
  onTestFinished(() => cache.stop());
  await cache.start();
  const records = new CredentialRecords({ store, cache, clock, log });
  const ca = readCa(sharedFolderOf(dir), "ca");
  const { cert, key } = await issue({ ca, cn: "admin", o: "system:masters", client: true });
  const path = join(dir, "admin.kubeconfig");
  writePrivateFile(path, `client-certificate-data: ${btoa(cert)}\nclient-key-data: ${btoa(key)}\n`);
  await records.add(credentialOfCertificate(new X509Certificate(cert).toLegacyObject()));
  const recordsAfter = async (days: number): Promise<number> => {
    await renewOwnKubeconfig(path, dir, records, Date.now() + days * DAY_MS);
    await cache.waitFor(await store.readRevision(), 10_000);
    return records.list().length;
  };
  expect([await recordsAfter(200), await recordsAfter(300)]).toEqual([1, 0]);
});

describe("a server's own certificate", () => {
  it("is renewed by its authority when it is due, for the same subject", async () => {
    for (const ca of ["ca", "store-ca"]) {
      const name = `of-${ca}`;
      const before = read(name);
      expect(await renewCertificate(dir, name, Date.now() + 200 * DAY_MS)).toBe(false);
      expect(read(name).serialNumber).toBe(before.serialNumber);
      expect(await renewCertificate(dir, name, Date.now() + 300 * DAY_MS)).toBe(true);
      const after = read(name);
      expect(after.serialNumber).not.toBe(before.serialNumber);
      expect([after.subject, after.subjectAltName]).toEqual([before.subject, before.subjectAltName]);
      expect(after.verify(new X509Certificate(readFileSync(join(sharedFolderOf(dir), `${ca}.crt`))).publicKey)).toBe(
        true,
      );
    }
  });

  it("of the API gains the virtual IP, which is recorded for the next start", async () => {
    const ca = readCa(sharedFolderOf(dir), "ca");
    writeKeyPair(dir, "apiserver", await issue({ ca, cn: "api", sans: ["kubernetes", "10.0.0.1"], server: true }));
    await certifyVirtualIp(dir, "10.0.0.100");
    expect(read("apiserver").subjectAltName).toBe("DNS:kubernetes, IP Address:10.0.0.1, IP Address:10.0.0.100");
    expect(readVirtualIp(dir)).toBe("10.0.0.100");
    await certifyVirtualIp(dir, undefined);
    expect(readVirtualIp(dir)).toBeUndefined();
  });

  it("of an unknown authority is not renewed", async () => {
    const { serialNumber } = read("foreign");
    expect(await renewCertificate(dir, "foreign", Date.now() + 300 * DAY_MS)).toBe(false);
    expect(read("foreign").serialNumber).toBe(serialNumber);
  });
});
