import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, it, onTestFinished } from "vitest";
import { type Ca, createCa, issue } from "./ca.ts";
import { renewKubeconfig } from "./renew.ts";

it("renews only this cluster's administrator, with a new key, in a kubeconfig that kubectl has rewritten", async () => {
  const dir = mkdtempSync(`${tmpdir()}/kubeconfig-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const path = `${dir}/config`;
  const ca = await createCa("ca");
  const expired = async (cn: string, by: Ca): Promise<string> =>
    btoa((await issue({ ca: by, cn, o: "system:masters", client: true, days: -0.001 })).cert);
  const users = [
    await expired("admin", ca),
    await expired("bob", ca),
    await expired("admin", await createCa("ca")),
    "AA",
  ];
  const lines = users.flatMap((data) => [`    client-certificate-data: ${data}`, "    client-key-data: AA"]);
  writeFileSync(path, lines.join("\n"));
  expect(await renewKubeconfig(path, ca, Date.now())).toBe(true);
  const kept = readFileSync(path, "utf8")
    .split("\n")
    .map((line, index) => line === lines[index]);
  expect(kept).toEqual([false, false, true, true, true, true, true, true]);
  expect(await renewKubeconfig(path, ca, Date.now())).toBe(false);
  expect(await renewKubeconfig(path, ca, Date.now(), true)).toBe(true);
});
