import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { type Ca, LiveIdentity, createCa, issue, writeKeyPair, writePrivateFile } from "./index.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-live-identity-"));
const open: LiveIdentity[] = [];
afterAll(() => {
  for (const one of open) one.close();
  rmSync(dir, { recursive: true });
});

async function setUp(name: string): Promise<{ ca: Ca; live: LiveIdentity; problems: string[] }> {
  const ca = await createCa("live");
  writePrivateFile(join(dir, "ca.crt"), ca.cert);
  writeKeyPair(dir, name, await issue({ ca, cn: "first", server: true }));
  const problems: string[] = [];
  const live = new LiveIdentity({ dir, name }, (error) => void problems.push(error.message));
  open.push(live);
  return { ca, live, problems };
}

const subjectOf = (pem: Buffer): string => new X509Certificate(pem).subject.split("\n").at(-1)!;

describe("LiveIdentity", () => {
  it("reloads changed files and notifies listeners", async () => {
    const { ca, live, problems } = await setUp("a");
    const notified: string[] = [];
    const stop = live.onChange(() => void notified.push(subjectOf(live.cert)));
    live.reload();
    expect(notified).toEqual([]);
    writeKeyPair(dir, "a", await issue({ ca, cn: "second", server: true }));
    live.reload();
    expect(notified).toEqual(["CN=second"]);
    stop();
    writeKeyPair(dir, "a", await issue({ ca, cn: "third", server: true }));
    live.reload();
    expect(notified).toEqual(["CN=second"]);
    expect(subjectOf(live.cert)).toBe("CN=third");
    expect(problems).toEqual([]);
  });

  it("detects changes", async () => {
    const { ca, live } = await setUp("b");
    const changed = new Promise<void>((resolve) => void live.onChange(resolve));
    writeKeyPair(dir, "b", await issue({ ca, cn: "second", server: true }));
    await changed;
    expect(subjectOf(live.cert)).toBe("CN=second");
  });

  it("retries a failed reload, although the certificate file has not changed again", async () => {
    const { ca, live, problems } = await setUp("e");
    const { cert, key } = await issue({ ca, cn: "second", server: true });
    rmSync(join(dir, "e.key"));
    writePrivateFile(join(dir, "e.crt"), cert);
    await expect.poll(() => problems, { timeout: 5000 }).toEqual([expect.stringContaining("ENOENT")]);
    live.reload();
    writePrivateFile(join(dir, "e.key"), key);
    await expect.poll(() => subjectOf(live.cert), { timeout: 5000 }).toBe("CN=second");
    expect(problems).toHaveLength(1);
  });

  it("keeps the last valid identity and reports errors of the new one", async () => {
    const { ca, live, problems } = await setUp("c");
    const other = await issue({ ca, cn: "of another key", server: true });
    writePrivateFile(join(dir, "c.crt"), other.cert);
    live.reload();
    writePrivateFile(join(dir, "c.crt"), "half a file");
    live.reload();
    expect(subjectOf(live.cert)).toBe("CN=first");
    expect(problems).toEqual([
      expect.stringContaining("c.key does not match c.crt"),
      expect.stringContaining("failed to parse"),
    ]);
    expect(() => new LiveIdentity({ dir, name: "c" }, () => undefined)).toThrow("failed to parse");
  });

  it("passes each key pair to gRPC, the first one asynchronously", async () => {
    const { ca, live } = await setUp("d");
    const got: string[] = [];
    const onIdentity = (update: { certificate: Buffer }): void => void got.push(subjectOf(update.certificate));
    live.addIdentityCertificateListener(onIdentity);
    live.addCaCertificateListener((update) => void got.push(subjectOf(update.caCertificate)));
    expect(got).toEqual([]);
    await new Promise<void>((resolve) => void setImmediate(resolve));
    expect(got).toEqual(["CN=first", "CN=live"]);
    writeKeyPair(dir, "d", await issue({ ca, cn: "second", server: true }));
    live.reload();
    expect(got.slice(2).toSorted()).toEqual(["CN=live", "CN=second"]);
    live.removeIdentityCertificateListener(onIdentity);
    writeKeyPair(dir, "d", await issue({ ca, cn: "third", server: true }));
    live.reload();
    expect(got).not.toContain("CN=third");
  });
});
