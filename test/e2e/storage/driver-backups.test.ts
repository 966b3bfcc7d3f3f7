/** Goal: a project's data survives moves, restores and a deletion on a CSI volume. Method: the driver of test/csi. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Installation, installDrivers, mountsOn } from "../../csi/install.ts";
import {
  CLUSTER,
  type NodeStatus,
  ROOT,
  ensureCluster,
  getJson,
  isReady,
  kubectl,
  livePods,
  tri,
  triOk,
} from "../cluster.ts";
import { untilLeftoverClaimsAreGone } from "../leftovers.ts";
import { eventually, must, within } from "../process.ts";
import { watchPhases } from "./phases.ts";

const NS = "driver-backups";
const work = mkdtempSync(`${tmpdir()}/trireme-driver-backups-`);
const FILE = `${work}/compose.yaml`;
/** The service writes all the time, and once more when it stops. */
const COMPOSE = `
name: ${NS}
services:
  db:
    image: trireme.local/hello:1
    user: "0"
    entrypoint: [sh, -c, "trap 'echo stopped >>/data/log; exit' TERM; while :; do echo >>/data/busy; sleep 0.02; done"]
    volumes: ["data:/data"]
volumes:
  data:
`;
let drivers: Installation;
let nodes: readonly NodeStatus[];

const volume = (...args: string[]): Promise<string> => triOk("volume", ...args, "-n", NS);
const claim = () => getJson("pvc", "data", "-n", NS);
const readyPod = () =>
  within(120_000, "the service runs", async () => {
    const pods = (await livePods("app.kubernetes.io/name=db", NS)).filter(isReady);
    expect(pods).toHaveLength(1);
    return pods[0];
  });
const inPod = async (script: string): Promise<string> =>
  (await kubectl("exec", "-n", NS, (await readyPod()).metadata.name, "--", "sh", "-ec", `cd /data; ${script}`)).trim();

async function changeNode(): Promise<void> {
  const { metadata, spec } = await readyPod();
  await kubectl("cordon", spec.nodeName);
  await kubectl("delete", "pod", metadata.name, "-n", NS)
    .then(readyPod)
    .finally(() => kubectl("uncordon", spec.nodeName));
}

beforeAll(async () => {
  ({ nodes } = await ensureCluster());
  await untilLeftoverClaimsAreGone();
  drivers = await installDrivers(["folder"]);
  writeFileSync(FILE, COMPOSE);
  await triOk("backup", "enable", "--schedule", "none");
  await triOk("apply", "-f", FILE);
});

afterAll(async () => {
  await triOk("backup", "disable");
  await kubectl("patch", "cm/trireme-settings", "-n", "kube-system", "-p", '{"data":{"backup.schedule":null}}');
  await kubectl("delete", "namespace", NS, "--ignore-not-found");
  for (const { metadata, spec } of (await getJson("pv")).items)
    if (spec.claimRef?.namespace === NS) await kubectl("delete", "pv", metadata.name, "--ignore-not-found");
  await drivers.remove();
  rmSync(work, { recursive: true });
});

it("moves a local volume to the driver with its last write, and applies again", async () => {
  await inPod("echo first >row; chown 70 row");
  expect(await volume("move", "db", "--class", "folder")).toContain("moved to the class folder");
  await triOk("apply", "-f", FILE);
  expect(await inPod("cat row log; stat -c %u row")).toBe("first\nstopped\n70");
  expect(await volume("ls")).toContain("(folder.test.trireme.dev)");
});

it("saves it by schedule on its next node", async () => {
  await changeNode();
  await kubectl("patch", "cm/trireme-settings", "-n", "kube-system", "-p", '{"data":{"backup.schedule":"* * * * *"}}');
  await within(120_000, "a backup", async () => expect(await claim()).toHaveProperty("status.data.snapshots.0"));
  await kubectl("patch", "cm/trireme-settings", "-n", "kube-system", "-p", '{"data":{"backup.schedule":"none"}}');
  expect(await volume("backup", "db")).toMatch(/with a pause of [1-9]/);
});

it("restores it although client and agent are killed, and undoes that from another node", async () => {
  await inPod("echo second >row");
  const { nodeName } = (await readyPod()).spec;
  const { supervisor } = nodes.find(({ name }) => name === nodeName)!.pids;
  const agent = Number.parseInt(await must("pgrep", ["-P", String(supervisor), "-f", "agent"]), 10);
  const args = ["volume", "restore", "db", "-y", "-n", NS, "--cluster", CLUSTER];
  let client: ChildProcess | undefined;
  const begin = (): void => {
    client = spawn(`${ROOT}/tri`, args);
  };
  const phases = await watchPhases((await claim()).spec.volumeName, begin, ({ phase }) => {
    if (phase !== "Switching" || client!.killed) return;
    client!.kill("SIGKILL");
    process.kill(agent, "SIGKILL");
  });
  expect([client?.killed, phases.at(-1)]).toEqual([true, "Done"]);
  expect(await inPod("cat row")).toBe("first");
  await changeNode();
  await triOk("undo", "pvc/data", "-n", NS, "--yes");
  expect(await inPod("cat row")).toBe("second");
});

it("exports and imports it", async () => {
  await volume("export", "db", `${work}/out`);
  expect(readFileSync(`${work}/out/row`, "utf8")).toBe("second\n");
  writeFileSync(`${work}/out/row`, "third\n");
  expect((await tri(["volume", "import", "db", `${work}/out`, "-n", NS])).stderr).toContain("is not empty");
  await volume("import", "db", `${work}/out`, "--replace");
  expect(await inPod("cat row")).toBe("third");
});

it("brings it back after `down --volumes`", async () => {
  await triOk("down", "-f", FILE, "--volumes");
  await triOk("undo", "--yes");
  expect(await inPod("cat row")).toBe("third");
});

it("saves it while the service is stopped, and moves it back with its backups", async () => {
  await triOk("stop", "db", "-n", NS);
  await volume("backup", "data");
  await volume("move", "data", "--class", "local-path");
  await triOk("start", "db", "-n", NS);
  expect(await inPod("cat row; echo fourth >row")).toBe("third");
  await volume("restore", "db", "--yes");
  expect(await inPod("cat row")).toBe("third");
  await eventually("no mount is left", () => expect(nodes.flatMap(({ name }) => mountsOn(name))).toEqual([]));
  expect(await kubectl("get", "pods,pvc", "-n", NS)).not.toContain("tri-m");
});
