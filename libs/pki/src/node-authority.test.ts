import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { createCa, issue } from "./ca.ts";
import { writeKeyPair } from "./files.ts";
import { deriveNodeAuthority, ensureNodeAuthority } from "./node-authority.ts";
import { sharedFolderOf } from "./shared-folder.ts";

let dir = "";
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "node-authority-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

it("derives the same authority on all servers, and different ones for different clusters", async () => {
  const ca = await createCa("trireme-ca");
  const one = await deriveNodeAuthority(ca);
  const two = await deriveNodeAuthority(ca);
  expect(two.key).toBe(one.key);
  expect(one.key).not.toBe(ca.key);
  const leaf = new X509Certificate((await issue({ ca: one, cn: "system:node:n", client: true })).cert);
  for (const { cert } of [one, two]) {
    expect(leaf.checkIssued(new X509Certificate(cert)) && leaf.verify(new X509Certificate(cert).publicKey)).toBe(true);
  }
  expect(leaf.verify(new X509Certificate(ca.cert).publicKey)).toBe(false);
  expect((await deriveNodeAuthority(await createCa("trireme-ca"))).key).not.toBe(one.key);
});

it("derives the same key in all releases", async () => {
  const key = `-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgAAAAAAAAAAAAAAAA
AAAAAAAAAAAAAAAAAAAAAAAAAAGhRANCAARrF9Hy4SxCR/i85uVjpEDydwN9gS3r
M6D0oTlF2JjClk/jQuL+Gn+bjufrSnwPnhYrzjNXazFezsu2QGg3v1H1
-----END PRIVATE KEY-----
`;
  const { cert } = await createCa("trireme-ca");
  const derived = await deriveNodeAuthority({ name: "trireme-ca", cert, key });
  expect(new X509Certificate(derived.cert).publicKey.export({ format: "jwk" })).toMatchInlineSnapshot(`
    {
      "crv": "P-256",
      "kty": "EC",
      "x": "I6O8mafeL2tOdn20dq5nJzmgp7m5hZdE32E2_uJMVFc",
      "y": "CGb_UgQtNm63vHox8tRv3ab9LYWmkDpCk_H998it7bg",
    }
  `);
});

it("writes the authority once, and replaces one of another cluster after a restore", async () => {
  const shared = sharedFolderOf(dir);
  writeKeyPair(shared, "ca", await createCa("trireme-ca"));
  const first = await ensureNodeAuthority(dir);
  expect(await ensureNodeAuthority(dir)).toEqual(first);
  const other = await createCa("trireme-ca");
  writeKeyPair(shared, "ca", other);
  const second = await ensureNodeAuthority(dir);
  expect(second.key).toBe((await deriveNodeAuthority(other)).key);
  expect(readFileSync(join(dir, "client-ca.crt"), "utf8")).toBe(other.cert + second.cert);
});
