import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createCa, issue, readCa, readVirtualIp, sharedFolderOf, writeKeyPair, writePrivateFile } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { certifyVirtualIp, renewCertificate } from "./server-renewal.ts";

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
