/**
 * Goal: `tri ui --host` serves the page with a certificate of the cluster's issuer, and exposes no more than that.
 * Method: Pebble, a client that trusts only its root, and both browsers. The steps run in order.
 */
import { request } from "node:https";
import { text } from "node:stream/consumers";
import { type Pebble, startPebble } from "@trireme/fixtures";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { BROWSERS, launchBrowser } from "../browser.ts";
import { applyText, ensureCluster, kubectl, tri, triOk } from "../cluster.ts";
import { eventually, must } from "../process.ts";
import { logIn } from "./tab.ts";

const HOST = "tri.example.test";
const REFUSAL = `the web interface cannot share the host "${HOST}"`;

let pebble: Pebble;
let address: string;

const configure = (data: object) =>
  kubectl("patch", "configmap", "trireme-settings", "-n", "kube-system", "-p", JSON.stringify({ data }));
const claimHost = () =>
  applyText(
    JSON.stringify({
      apiVersion: "networking.k8s.io/v1",
      kind: "Ingress",
      metadata: { name: "squatter", namespace: "default" },
      spec: { rules: [{ host: HOST }] },
    }),
  );

/** Returns the status and the body of a request to the proxy. Unless `isVerified` is false, the certificate must be valid. */
async function fetchAt(path: string, { method = "GET", headers = {}, isVerified = true } = {}): Promise<string> {
  const tls = { servername: HOST, ca: await pebble.root(), rejectUnauthorized: isVerified };
  const options = { ...tls, host: address, path, method, headers: { ...headers, host: HOST }, agent: false };
  return new Promise((resolve, reject) => {
    request(
      options,
      (response) => void text(response).then((body) => resolve(`${response.statusCode} ${body}`), reject),
    )
      .on("error", reject)
      .end();
  });
}

beforeAll(async () => {
  const { nodes, servers } = await ensureCluster();
  ({ address } = nodes[0]!);
  const [{ prefsrc }] = JSON.parse(await must("ip", ["-json", "route", "get", servers[0]!.address]));
  pebble = await startPebble(prefsrc, { target: address });
});

afterAll(async () => {
  await kubectl("delete", "ingress,secret", "web-interface", "-n", "kube-system", "--ignore-not-found");
  await kubectl("delete", "ingress", "squatter", "--ignore-not-found");
  await configure({ "ingress.acme-directory": null, "ingress.acme-ca": null });
  await pebble?.stop();
});

it("refuses a cluster without an issuer, and the host of an application", async () => {
  const enable = () => tri(["ui", "--no-open", "--host", HOST]);
  expect(await enable()).toMatchObject({ code: 1, stdout: "", stderr: expect.stringContaining("no ACME issuer") });
  await configure({ "ingress.acme-directory": pebble.directory, "ingress.acme-ca": pebble.ca });
  await claimHost();
  expect(await enable()).toMatchObject({ code: 1, stdout: "", stderr: expect.stringContaining(REFUSAL) });
  await kubectl("delete", "ingress", "squatter");
});

it("serves the page with a certificate of the issuer, and keeps the host from an administrator's Ingress", async () => {
  expect(await triOk("ui", "--no-open", "--host", HOST)).toContain(`https://${HOST}/ui/login#code=`);
  await eventually("the page is served", async () => expect(await fetchAt("/ui/")).toMatch(/^200 <!doctype/i));
  await expect(claimHost()).rejects.toThrow(REFUSAL);
});

it("adds no identity, and hides the endpoints for machines", async () => {
  const headers = { "x-remote-user": "admin", "x-remote-group": "system:masters" };
  expect(await fetchAt("/api/v1/nodes", { headers })).toMatch(/^40[13] /);
  for (const path of ["/trireme/v1/join", "/trireme/v1/%6aoin", "/ui/../trireme/v1/join", "/metrics", "/version"])
    expect(await fetchAt(path, { method: "POST" }), path).toBe("404 not found");
});

it.each(BROWSERS)("has live lists and a terminal in %s", async (name) => {
  const browser = await launchBrowser(name, { host: HOST, address });
  onTestFinished(() => browser.close());
  const { page, open, failures } = await logIn(browser, (await triOk("ui", "--no-open")).trim());
  expect(page.url()).toBe(`https://${HOST}/ui/`);
  await open("/projects/default/hello/terminal");
  await page.getByRole("button", { name: "Open terminal" }).click();
  await page.locator(".xterm-rows").getByText(/[#$]/).first().waitFor();
  await page.keyboard.type("echo $((6 * 7))-$HOSTNAME\n");
  await page.locator(".xterm-rows").getByText("42-hello-").first().waitFor();
  expect(failures).toEqual([]);
});

it("stops serving on request, and keeps the host reserved", async () => {
  await triOk("ui", "--no-host");
  await eventually("the page is gone", async () =>
    expect(await fetchAt("/ui/", { isVerified: false })).toBe("404 not found"),
  );
  expect(await triOk("ui", "--no-open")).not.toContain(HOST);
  await expect(claimHost()).rejects.toThrow(REFUSAL);
});
