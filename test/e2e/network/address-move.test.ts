/**
 * Goal: a planned move of the virtual IP ends no short connection. Method: a dedicated cluster of three machines, whose
 * holder is drained again and again. Visitors come so often that some connections are open at every instant.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Node, internalIpv4 } from "@trireme/api";
import { BUSYBOX_IMAGE, holderConditionOf } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ownCluster } from "../cluster.ts";
import { fetchText, openLoop } from "../http.ts";
import { within } from "../process.ts";

const TIMEOUT = { timeout: 600_000 };
const WAIT_MS = 120_000;
const PORT = 8_654;
const MOVES = 3;
const VISITS_PER_SECOND = 20;
const SLOW_PAGE = String.raw`#!/bin/sh
usleep 100000; printf '\r\nok\n'`;
const cwd = mkdtempSync(join(tmpdir(), "trireme-address-move-"));
const tri = ownCluster("move", { cwd });
let url = "";

const nodes = async (): Promise<Node[]> => JSON.parse(await tri("get nodes -o json")).items;

/** Waits until a node other than `former` holds the address, and returns its name. */
function nextHolder(former?: string): Promise<string> {
  return within(WAIT_MS, "the address has a new holder", async () => {
    const holders = (await nodes()).filter((node) => holderConditionOf(node)?.status === "True");
    const names = holders.map(({ metadata }) => metadata.name);
    expect(names).toHaveLength(1);
    expect(names).not.toContain(former);
    return names[0]!;
  });
}

beforeAll(async () => {
  await tri("up --small --servers 3");
  const address = internalIpv4((await nodes())[0]!)!.replace(/\d+$/, "100");
  await tri(`cluster set network.virtual-ip=${address}`);
  const script = 'cd /tmp; mkdir cgi-bin; echo "$$0" >cgi-bin/page; chmod +x cgi-bin/page; exec httpd -f -p 8080';
  const web = {
    image: BUSYBOX_IMAGE,
    command: ["sh", "-c", script, SLOW_PAGE],
    stop_grace_period: "1s",
    ports: [`${PORT}:8080`],
    deploy: { replicas: 3 },
  };
  writeFileSync(join(cwd, "compose.yaml"), JSON.stringify({ name: "site", services: { web } }));
  await tri("apply");
  url = `http://${address}:${PORT}/cgi-bin/page`;
  await within(WAIT_MS, "the address serves the page", () => fetchText(url));
}, TIMEOUT.timeout);

afterAll(async () => {
  await tri("down --purge");
  rmSync(cwd, { recursive: true });
}, TIMEOUT.timeout);

it("ends no short connection while drains move the address", TIMEOUT, async () => {
  let holder = await nextHolder();
  const visits = openLoop(VISITS_PER_SECOND, () => fetchText(url));
  try {
    for (let move = 0; move < MOVES; move++) {
      await tri(`node drain ${holder}`);
      await tri(`node uncordon ${holder}`);
      holder = await nextHolder(holder);
    }
  } finally {
    await visits.stop();
  }
  const { errors, failed, sent, slowestMs } = visits.soFar;
  console.log(`${failed} of ${sent} requests failed, and the slowest took ${slowestMs} ms`);
  expect(sent).toBeGreaterThan(VISITS_PER_SECOND);
  expect(errors).toEqual([]);
});
