/**
 * Goal: converted manifests behave like the compose file. Method: apply a project that relies on Docker's behaviour with
 * kubectl, and inspect it from one of its containers.
 */
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT, applyText, ensureCluster, freshNamespace, kubectl, leaveNamespace } from "../cluster.ts";
import { eventually, run } from "../process.ts";

const PROJECT = "converted";
const input = `
services:
  web_server:
    image: trireme.local/hello:1
    expose: [80]
    logging: { driver: local }
  client:
    image: trireme.local/hello:1
    entrypoint: sleep 3600
    init: true
    user: "1000"
    environment: { A: a, B: $$(A) }
    volumes: [/www]
    depends_on: [web_server]
`;

const convert = (...flags: string[]) =>
  run(`${ROOT}/tri`, ["compose", "convert", "-p", PROJECT, "-f", "-", ...flags], { input });

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(PROJECT);
}, 300_000);
afterAll(() => leaveNamespace(PROJECT));

it("prints no manifests if --strict finds an ignored key", async () => {
  expect(await convert("--strict")).toMatchObject({ code: 3, stdout: "", stderr: expect.stringContaining("logging") });
});

it("reaches undeclared ports, fills volumes from the image and keeps variables literal", async () => {
  await applyText((await convert()).stdout);
  await kubectl("-n", PROJECT, "rollout", "status", "statefulset/client");
  const script = "timeout 5 wget -qO- web_server:8080/healthz && stat -c %u /www/cgi-bin/env && echo $B";
  const output = await eventually("a response", () =>
    kubectl("-n", PROJECT, "exec", "statefulset/client", "--", "sh", "-c", script),
  );
  expect(output.trim().split("\n")).toEqual(["ok", "1000", "$(A)"]);
});
