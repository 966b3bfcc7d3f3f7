/**
 * Goal: whatever fails during a restore, an import or a move, the application runs on with all of its old data or all
 * of the new. Method: the volumes of two nodes are on small disks, and a fault follows the start of each phase.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { phaseRule } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  CLUSTER,
  type NodeStatus,
  ROOT,
  applyText,
  dropKeptImages,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  triOk,
} from "../cluster.ts";
import { eventually, must, run } from "../process.ts";
import { IS_EXHAUSTIVE } from "../schedule.ts";
import { watchPhases } from "./phases.ts";

const NS = "replacement";
const work = mkdtempSync(join(tmpdir(), "trireme-replacement-"));
let nodes: readonly NodeStatus[] = [];
let volume = "";
let snapshot = "";
let generation = 0;

/** The application writes a last line when it stops, which a move must not lose. */
const application = (names: readonly string[]): string => `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, namespace: ${NS} }
spec:
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [${names.join()}] }] }]
      containers:
        - name: c
          image: trireme.local/hello:1
          command: [sh, -c, "trap 'echo stopped 1<>/data/state; exit' TERM; sleep 3600 & wait"]
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 64Mi } } }
`;

const fill = (word: string): string =>
  `mkdir -p rows; for i in $(seq 20); do yes ${word} | head -5000 >rows/$i; done; echo running >state`;
const inPod = (script: string): Promise<string> =>
  kubectl("exec", "-n", NS, "db-0", "--", "sh", "-ec", `cd /data; ${script}`);
const rows = async (): Promise<string> => (await inPod("cat rows/* | uniq -c")).trim();

/** Runs a script in a node's mount namespace, with the folder of its volumes in `$0`. */
function onNode({ name, pids }: NodeStatus, script: string): Promise<string> {
  const root = `/var/lib/trireme/${CLUSTER}/hosts/${name}/local-path`;
  return must("nsenter", ["-m", "-t", String(pids.supervisor), "sh", "-ec", script, root]);
}

function readyPod(): Promise<{ uid: string; node: string }> {
  return eventually("the application runs", async () => {
    const pod = await getJson("pod", "db-0", "-n", NS);
    expect(isReady(pod) && !pod.metadata.deletionTimestamp).toBe(true);
    return { uid: pod.metadata.uid, node: pod.spec.nodeName };
  });
}

const agentOf = ({ pids }: NodeStatus): Promise<number> =>
  eventually("the agent runs", async () =>
    Number.parseInt(await must("pgrep", ["-P", String(pids.supervisor), "-f", "agent"]), 10),
  );

const FAULTS = {
  client: (_: NodeStatus, client: ChildProcess) => client.kill("SIGKILL"),
  agent: async (node: NodeStatus) => process.kill(await agentOf(node), "SIGKILL"),
  /** Kills each attempt, since a failed read is repeated. */
  async restic(node: NodeStatus, client: ChildProcess, phase: string) {
    const pattern = `bin/restic (${phase === "Checking" ? "snapshots" : "backup|restore"})`;
    const args = ["-KILL", "-P", String(await agentOf(node)), "-f", pattern];
    while (client.exitCode === null && client.signalCode === null) await run("pkill", args);
  },
  disk: () => Promise.all(nodes.map((node) => onNode(node, '! cat /dev/zero >"$0/filler"'))),
};

beforeAll(async () => {
  nodes = (await ensureCluster()).nodes.slice(0, 2);
  await dropKeptImages();
  await freshNamespace(NS);
  for (const node of nodes) await onNode(node, 'mkdir -p "$0"; mount -t tmpfs -o size=32m small "$0"');
  await applyText(application(nodes.map(({ name }) => name)));
  await must("sh", ["-ec", `mkdir repository source; cd source; ${fill("import")}`], { cwd: work });
  await readyPod();
  await inPod(fill("restore"));
  await triOk("backup", "enable", join(work, "repository"), "--schedule", "none");
  volume = (await getJson("pvc", "data-db-0", "-n", NS)).spec.volumeName;
  snapshot = /^([0-9a-f]{8}) +data-db-0 +\S+Z +\w+ +\d/m.exec(await triOk("volume", "snapshots", "db", "-n", NS))![1]!;
});

afterAll(async () => {
  await triOk("backup", "disable");
  await kubectl("delete", "secret", "trireme-backup", "-n", "kube-system");
  await kubectl("delete", "namespace", NS);
  for (const node of nodes) await onNode(node, 'umount "$0"');
  rmSync(work, { recursive: true });
});

type Case = [verb: "restore" | "import" | "move", fault: keyof typeof FAULTS, phase: string, end: string];
const at = (verb: Case[0], fault: Case[1], phases: string, end?: string): Case[] =>
  phases.split(" ").map((phase) => [verb, fault, phase, end ?? "Done|Failed"]);

/** Each fault once, and each operation with a fault after its application has stopped. */
const MAIN_CASES = [
  ...at("restore", "agent", "Switching"),
  ...at("restore", "restic", "Preparing", "Failed"),
  ...at("import", "client", "Receiving", "Failed"),
  ...at("import", "disk", "Switching"),
  ...at("move", "agent", "SendingChanges"),
];

/** test/sim/data kills the agent at the other steps of a restore or a move. */
const ALL_CASES = [
  ...MAIN_CASES,
  ...at("restore", "client", "Checking Stopping Switching", "Done"),
  ...at("restore", "restic", "Checking", "Failed"),
  ...at("restore", "disk", "Checking Preparing Stopping Confirming Switching"),
  ...at("import", "client", "Preparing", "Done"),
  ...at("import", "agent", "Checking Receiving Preparing Stopping Confirming Switching"),
  ...at("import", "disk", "Checking Receiving Preparing Stopping Confirming"),
  ...at("move", "client", "Checking", "Done"),
  ...at("move", "restic", "Sending Preparing SendingChanges Confirming", "Failed"),
  ...at("move", "disk", "Checking Sending Preparing Stopping SendingChanges Confirming Switching"),
];

it.each(IS_EXHAUSTIVE ? ALL_CASES : MAIN_CASES)("%s: the %s fails at %s", async (verb, fault, phase, end) => {
  await kubectl("wait", "--for=condition=Ready", "nodes", "--all", "--timeout=55s");
  const before = await readyPod();
  const old = `old${generation++}`;
  await inPod(fill(old));
  const other = nodes.find(({ name }) => name !== before.node)!.name;
  const args = {
    restore: ["--snapshot", snapshot, "--yes"],
    import: [join(work, "source"), "--replace"],
    move: ["--to", other],
  }[verb];
  let client!: ChildProcess;
  let closed!: Promise<unknown>;
  const begin = (): void => {
    const env = { ...process.env, TRIREME_CLUSTER: CLUSTER };
    client = spawn(join(ROOT, "tri"), ["volume", verb, "db", "-n", NS, ...args], {
      env,
      stdio: ["ignore", "ignore", "inherit"],
    });
    closed = once(client, "close");
  };
  const phases = await watchPhases(volume, begin, async (state) => {
    if (phase !== state.phase) return;
    await FAULTS[fault](
      nodes.find(({ name }) => name === state[phaseRule(state.phase).actor ?? "node"])!,
      client,
      phase,
    );
    // Spares the two minutes after which the pod of a killed client exits.
    if (fault === "client" && phase === "Receiving") await kubectl("delete", "pod", "tri-import-data-db-0", "-n", NS);
  }).finally(() => Promise.all(nodes.map((node) => onNode(node, 'rm -f "$0/filler"'))));
  await closed;

  const isDone = phases.at(-1) === "Done";
  expect(phases).toContain(phase);
  expect(phases.at(-1)).toMatch(new RegExp(end));
  if (fault !== "client") expect(client.exitCode).toBe(isDone ? 0 : 1);
  const after = await readyPod();
  expect(await rows()).toBe(`100000 ${isDone && verb !== "move" ? verb : old}`);
  expect(after.node).toBe(isDone && verb === "move" ? other : before.node);
  if (!phases.includes("Stopping")) expect(after.uid).toBe(before.uid);
  else if (verb === "move") expect(await inPod("cat state")).toBe("stopped\n");
  await eventually("the request is removed", async () => {
    expect(await getJson("pvc", "data-db-0", "-n", NS)).not.toHaveProperty("spec.replace");
  });
});

it("`tri undo` returns to the data before a restore, and keeps what it replaces", async () => {
  await readyPod();
  await inPod(fill("unsaved"));
  await triOk("volume", "restore", "db", "-n", NS, "--snapshot", snapshot, "--yes");
  for (const expected of ["unsaved", "restore"]) {
    await triOk("undo", "--yes");
    await readyPod();
    expect(await rows()).toBe(`100000 ${expected}`);
  }
});
