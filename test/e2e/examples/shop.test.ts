/**
 * Goal: the example shop works as its README describes: both host names get certificates from an ACME issuer, and these
 * are renewed. Method: the example's issuer with certificates that expire after 15 s, and a client that trusts only its
 * root.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT, ensureCluster, leaveNamespace, triOk } from "../cluster.ts";
import { fetchText } from "../http.ts";
import { eventually } from "../process.ts";

const EXAMPLE = "deploy/examples/shop";
const dir = mkdtempSync("/tmp/trireme-shop-");
const root = join(dir, "root.pem");

let issuer: ChildProcess;
let urls: string[];

beforeAll(async () => {
  await ensureCluster();
  const args = ["--cluster", CLUSTER, "--root", root, "--validity-seconds", "15"];
  issuer = spawn(process.execPath, [join(ROOT, EXAMPLE, "issuer.ts"), ...args], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  urls = (await triOk("up", "-f", EXAMPLE, "--run-images-ts")).split("\n").filter((line) => /^https?:/.test(line));
}, 300_000);

afterAll(async () => {
  if (issuer?.exitCode === null && issuer.kill()) await once(issuer, "exit");
  await leaveNamespace("shop");
  rmSync(dir, { recursive: true });
});

/** Returns the title of a page and the serial number of its certificate, which must be valid for the host. */
function visit(url: string): Promise<{ readonly title: string | undefined; readonly serial: string }> {
  const { hostname: servername, host, port } = new URL(url);
  const options = { host: "127.0.0.1", port, servername, headers: { host }, ca: readFileSync(root), agent: false };
  return new Promise((resolve, reject) => {
    const sent = get({ ...options, timeout: 5_000 }, (response) => {
      const serial = (response.socket as TLSSocket).getPeerCertificate().serialNumber;
      text(response).then((body) => resolve({ title: /<title>(.*)<\/title>/.exec(body)?.[1], serial }), reject);
    });
    sent.on("timeout", () => sent.destroy(new Error("no response"))).on("error", reject);
  });
}

it("serves both hosts with a certificate of the issuer, and renews it", async () => {
  const [balanced, store, staff] = urls as [string, string, string];
  expect(await eventually("the load balancer responds", () => fetchText(balanced))).toContain(
    "<title>Oars and ropes</title>",
  );
  const first = await eventually("the store has a valid certificate", () => visit(store));
  expect(first.title).toBe("Oars and ropes");
  expect((await eventually("the staff's pages have one", () => visit(staff))).title).toBe("Orders");
  await eventually("the certificate is renewed", async () => {
    expect((await visit(store)).serial).not.toBe(first.serial);
  });
});

it("pushes images of the example, of which the nodes have all layers", async () => {
  expect(await triOk("image", "push", EXAMPLE)).toMatch(
    /^pushed trireme.local\/shop-store:1 \(0 of \d layers, (\d+ |[1-4]?\d\.\d k)B\)/,
  );
});
