/**
 * Goal: a plan is true on a real cluster, and its printed fixes work. Method: the first twenty pairs of versions of
 * `sim-projects` run with its user and its oracle, while a visitor requests each host and published port.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { PODS, type Pod } from "@trireme/api";
import { Semaphore, errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { afterAll, beforeAll, expect, it } from "vitest";
import { MAX_ADDRESSES, drawPair } from "../../sim/control/pairs/edits.ts";
import { Ledger } from "../../sim/control/pairs/ledger.ts";
import { type Terminal, User, addressesIn } from "../../sim/control/pairs/user.ts";
import { rejectionOf } from "../../tidy/parser.ts";
import { ensureCluster, leaveNamespace, tri } from "../cluster.ts";
import { adminClient } from "../following-client.ts";
import { fetchText } from "../http.ts";

const PAIRS = 20;
/** A pair mostly waits, for the observation of new pods or for the time of a job. */
const AT_ONCE = 10;
const FIRST_PORT = 17_000;
const VISIT_MS = 300;
/** Shorter than a minute, to which the run of a job is attributed. */
const PATIENCE_MS = 45_000;
/** A request may wait for the next pod, and TCP then needs up to 16 s for its next attempt. */
const RESPONSE_MS = 50_000;
const COMMAND_MS = 400_000;
const TIMEOUT_MS = 1_500_000;

const HOME = mkdtempSync(join(tmpdir(), "trireme-pairs-"));
const slots = new Semaphore(AT_ONCE);
let client: ApiClient;
let node = "";

beforeAll(async () => {
  node = (await ensureCluster()).nodes[0]!.address;
  client = await adminClient();
});

afterAll(() => {
  client.close();
  rmSync(HOME, { recursive: true });
});

async function recordPods(project: string, ledger: Ledger, signal: AbortSignal): Promise<void> {
  const pods = client.resource<Pod>(PODS, project);
  let resourceVersion = (await pods.list()).resourceVersion;
  while (!signal.aborted) {
    await pods.watch({ resourceVersion, signal }, ({ object, type }) => {
      resourceVersion = object.metadata.resourceVersion!;
      if (type !== "BOOKMARK") ledger.addPod(object, type === "DELETED", Date.now());
    });
  }
}

async function recordVisits(address: string, ledger: Ledger, signal: AbortSignal): Promise<void> {
  const isPort = address.startsWith(":");
  while (!signal.aborted) {
    const at = Date.now();
    const response = await fetchText(
      `http://${node}${isPort ? address : ""}/`,
      RESPONSE_MS,
      isPort ? {} : { host: address },
    ).then(
      (page) => ({ page: page.trim() }),
      (thrown: unknown) => ({ error: errorFrom(thrown).message }),
    );
    ledger.addVisit(address, { ...response, at });
    await sleep(VISIT_MS);
  }
}

function unattended(args: readonly string[]): readonly string[] {
  // `up` is `apply` after a check of the local cluster, which only one command at a time may make.
  if (args[0] === "up") return args.with(0, "apply");
  // A rollback across a changed task asks for confirmation.
  return args[0] === "rollback" ? [...args, "--yes"] : args;
}

function terminalOf(project: string, log: string[]): Terminal {
  const folder = join(HOME, project);
  mkdirSync(folder);
  return {
    project,
    ledger: new Ledger(),
    patienceMs: PATIENCE_MS,
    now: Date.now,
    sleep,
    writeFile: (text) => writeFileSync(join(folder, "compose.yaml"), text),
    tri: (args) => tri(unattended(args), { cwd: folder, timeoutMs: COMMAND_MS }),
    note: (line) => log.push(`${new Date().toISOString()} ${line}`),
  };
}

async function play(seed: number, log: string[]): Promise<void> {
  const project = `pair${seed}`;
  const pair = drawPair(seed, { project, firstPort: FIRST_PORT + seed * MAX_ADDRESSES });
  const terminal = terminalOf(project, log);
  const user = new User(terminal, pair);
  const stop = new AbortController();
  const recording = Promise.all([
    recordPods(project, terminal.ledger, stop.signal),
    ...addressesIn(pair).map((address) => recordVisits(address, terminal.ledger, stop.signal)),
  ]);
  try {
    await Promise.race([user.play(), recording]);
  } finally {
    stop.abort();
    await leaveNamespace(project);
  }
  await recording;
  for (const command of user.printed) expect(await rejectionOf(command.split(" ")), command).toBeUndefined();
}

// Vitest would run only five tests at once.
it(`keeps the promises of the plans of ${PAIRS} pairs of versions`, { timeout: TIMEOUT_MS }, async () => {
  const seeds = Array.from({ length: PAIRS }, (_, i) => i + 1);
  const failures = seeds.map(async (seed) => {
    const log: string[] = [];
    try {
      await slots.run(() => play(seed, log));
      return [];
    } catch (thrown) {
      process.stderr.write(`seed ${seed}: ${errorFrom(thrown).message}\n${log.join("\n")}\n`);
      return `seed ${seed}: ${errorFrom(thrown).message}`;
    }
  });
  expect((await Promise.all(failures)).flat()).toEqual([]);
});
