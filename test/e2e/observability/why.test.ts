/**
 * Goal: `tri why` names the cause of a failure and a command that resolves it. Method: each situation is created for
 * real, the first proposed command is run in a shell, and the object must then become healthy. The answers are written
 * to .build/reports/why.txt for review.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Diagnosis, Fix } from "@trireme/diagnosis";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import {
  CLUSTER,
  ROOT,
  ensureCluster,
  freshNamespace,
  inHost,
  kubeconfig,
  kubectl,
  kubectlPath,
  leaveNamespace,
  status,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { must, within } from "../process.ts";
import { BACKGROUND, SITUATIONS, type Situation, onFirstNode } from "./why-situations.ts";

const NAMESPACE = "why";
/** Allows for restart back-offs, and for the minute in which a restarted container counts as unstable. */
const DIAGNOSIS_MS = 240_000;
const answers: string[] = [];

const textOf = ({ object, message, details, causes }: Diagnosis): string =>
  [`${object} ${message}`, ...details, ...causes.map(textOf)].join("\n");
const fixesOf = ({ causes, fixes }: Diagnosis): Fix[] => [...causes.flatMap(fixesOf), ...fixes];

async function create(objects: readonly object[]): Promise<void> {
  const items = (objects as { metadata: object }[]).map((object) => {
    return { ...object, metadata: { ...object.metadata, namespace: NAMESPACE } };
  });
  const input = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  const { code, stderr } = await tryKubectl(["apply", "--server-side", "-f", "-"], { input, timeoutMs: 120_000 });
  expect(code, stderr).toBe(0);
}

function why(situations: readonly Situation[], ...flags: string[]): Promise<string> {
  return triOk("why", "-n", NAMESPACE, ...situations.map(({ subject }) => subject), ...flags);
}

/** Returns the first accepted diagnosis of each situation. The diagnoses need not be accepted at the same time. */
async function awaitEach(situations: readonly Situation[], accepts: (one: Situation, diagnosis: Diagnosis) => boolean) {
  const accepted = new Map<Situation, Diagnosis>();
  await within(DIAGNOSIS_MS, "the diagnoses are as expected", async () => {
    const open = situations.filter((one) => !accepted.has(one));
    const diagnoses = JSON.parse(await why(open, "-o", "json")) as Diagnosis[];
    for (const [i, one] of open.entries()) if (accepts(one, diagnoses[i]!)) accepted.set(one, diagnoses[i]!);
    const rejected = diagnoses.filter((_, i) => !accepted.has(open[i]!));
    if (rejected.length > 0) throw new Error(rejected.map(textOf).join("\n\n"));
  });
  return accepted;
}

async function expectResolved(situations: readonly Situation[]): Promise<void> {
  await create(situations.flatMap(({ objects }) => objects));
  const found = await awaitEach(situations, ({ cause }, diagnosis) => cause.test(textOf(diagnosis)));
  answers.push(await why(situations));
  const PATH = `${ROOT}:${dirname(await kubectlPath())}:${process.env["PATH"]}`;
  const env = { PATH, KUBECONFIG: await kubeconfig(), TRIREME_CLUSTER: CLUSTER };
  for (const [{ subject, values = {} }, diagnosis] of found) {
    const [fix] = fixesOf(diagnosis);
    expect(fix, `a fix for ${subject}`).toBeDefined();
    await must("sh", ["-c", fix!.command.replaceAll(/\b[A-Z]+\b/g, (word) => values[word] ?? word)], { env });
  }
  await awaitEach(situations, (_, { healthy }) => healthy);
}

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NAMESPACE);
  await create(BACKGROUND);
  await kubectl("wait", "-n", NAMESPACE, "--for=condition=Available", "deployment", "--all", "--timeout=90s");
});

afterAll(async () => {
  mkdirSync(join(ROOT, ".build/reports"), { recursive: true });
  writeFileSync(join(ROOT, ".build/reports/why.txt"), answers.join("\n"));
  await kubectl("label", "nodes", "--all", "example.com/disk-");
  await leaveNamespace(NAMESPACE);
});

it("explains a cordoned node", async () => {
  onTestFinished(async () => void (await kubectl("uncordon", "node1")));
  await kubectl("cordon", "node1");
  await expectResolved([onFirstNode("cordoned", /node1: .*unschedulable/)]);
});

it("explains a taint", async () => {
  onTestFinished(async () => void (await kubectl("taint", "node", "node1", "team-")));
  await kubectl("taint", "node", "node1", "team=data:NoSchedule");
  await expectResolved([onFirstNode("intolerant", /node1: .*team=data:NoSchedule/)]);
});

it("explains a request that is too large", async () => {
  onTestFinished(async () => void (await kubectl("delete", "pod", "large", "-n", NAMESPACE)));
  const container = { resources: { requests: { memory: "4Ti" } } };
  await expectResolved([onFirstNode("large", /Insufficient memory\. Request at least \w+ less memory/, container)]);
});

it("explains a node that the pods of other nodes cannot reach, and doctor prints the fix", async () => {
  const { netns } = (await status()).nodes[0]!;
  const chain = "add chain ip strict early { type filter hook forward priority -200; }";
  onTestFinished(async () => void (await inHost(netns, "nft", ["delete table ip strict"])));
  await inHost(netns, "nft", [`add table ip strict; ${chain}; add rule ip strict early iifname trireme-vxlan drop`]);
  expect(await triOk("why", "node/node1")).toMatch(/network does not work[^]*pod to pod on node2: .*timed out/);
  const { code, stdout } = await tri(["doctor"]);
  expect(stdout).toMatch(/^ok +node1: pod to pod  [^]*^skip +node1: pod to outside +offline/m);
  expect(code).toBe(1);
  const env = { PATH: `${ROOT}:${process.env["PATH"]}` };
  for (const [, command] of stdout.matchAll(/^ +\$ (.*)$/gm)) await must("sh", ["-c", command!], { env });
  expect(await triOk("doctor")).toMatch(/^ok +node2: pod to pod on node1 /m);
});

it("explains pods, rollouts, claims and Services that do not work", () => expectResolved(SITUATIONS), 600_000);
