/**
 * Goal: a database survives the loss of its node and disk. Method: a StatefulSet whose rows are in memory until the
 * pre-backup hook flushes them; its volume moves to another node, is backed up there, and that node is destroyed.
 */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  CLUSTER,
  applyText,
  cachedStatus,
  dropKeptImages,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { untilLeftoverClaimsAreGone } from "../leftovers.ts";
import { eventually, must } from "../process.ts";

const NS = "backups";
const CLAIM = "data-db-0";
const repository = mkdtempSync(join(tmpdir(), "trireme-backups-"));
const PROJECT = "backups-folders";
const home = mkdtempSync(join(tmpdir(), "trireme-folders-"));

const COMPOSE = `
name: ${PROJECT}
services:
  app:
    image: trireme.local/hello:1
    stop_grace_period: 0s
    volumes: [./data:/data, ./media:/media:ro, ./acme.json:/acme.json]
`;

const DATABASE = `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, namespace: ${NS} }
spec:
  serviceName: db
  selector: { matchLabels: { app: db } }
  template:
    metadata:
      labels: { app: db }
      annotations:
        backup.trireme.dev/pre-command: cp /dev/shm/rows /data/rows
        backup.trireme.dev/post-command: touch /dev/shm/resumed
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: trireme.local/hello:1, volumeMounts: [{ name: data, mountPath: /data }] }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 64Mi } } }
`;

const sh = (script: string): Promise<string> => kubectl("exec", "-n", NS, "db-0", "--", "sh", "-ec", script);
const volume = (verb: string, ...args: string[]): Promise<string> => triOk("volume", verb, CLAIM, "-n", NS, ...args);

/** Waits until the database runs, and returns its node. */
function nodeOfDatabase(): Promise<string> {
  return eventually("the database is ready", async () => {
    const pod = await getJson("pod", "db-0", "-n", NS);
    if (!isReady(pod)) throw new Error(JSON.stringify(pod.status));
    return pod.spec.nodeName as string;
  });
}

beforeAll(async () => {
  await ensureCluster();
  await untilLeftoverClaimsAreGone();
  await freshNamespace(NS);
  await applyText(DATABASE);
});

afterAll(async () => {
  await triOk("backup", "disable");
  await tryKubectl(["delete", "secret", "trireme-backup", "-n", "kube-system"]);
  await leaveNamespace(NS);
  await leaveNamespace(PROJECT);
  rmSync(repository, { recursive: true });
  rmSync(home, { recursive: true });
});

it("one command enables the backups of volumes and of the cluster's state", async () => {
  await nodeOfDatabase();
  await sh("touch /dev/shm/rows");
  expect((await tri(["volume", "backup", "db", "-n", NS])).stderr).toMatch(/not enabled[^]*tri backup enable/);
  expect((await tri(["backup", "enable", join(repository, "missing")])).stderr).toContain("error[backup-failed]");
  expect(await triOk("backup", "status")).toContain("Backups are disabled");

  await dropKeptImages();
  const enabled = await triOk("backup", "enable", repository);
  expect(enabled).toMatch(/password of the repository.*\n\n {2}[0-9a-f]{40}\n/);
  expect(enabled).toContain(`created a new repository in ${repository}\n`);
  expect(enabled).toContain(`backup of project ${NS}\n`);
  // A server may have saved the state too, once it saw the setting.
  expect(readdirSync(join(repository, "cluster/snapshots"))).not.toEqual([]);
  expect(await triOk("backup", "status")).toMatch(/^Cluster state: saved \w+ ago/m);

  // The next test shows that the stored password still works.
  const wrong = await tri(["backup", "enable", repository], { env: { RESTIC_PASSWORD: "wrong" } });
  expect(wrong.stderr).toContain("wrong password");
});

it("a folder that a service can write is saved, and is overwritten only on request and never through a link", async () => {
  const inHome = (script: string): Promise<string> => must("sh", ["-ec", script], { cwd: home });
  const failure = async (...args: string[]): Promise<string> => {
    const { code, stderr } = await tri(["volume", ...args, "-n", PROJECT]);
    expect(code, stderr).not.toBe(0);
    return stderr;
  };
  writeFileSync(join(home, "compose.yaml"), COMPOSE);
  await inHome("mkdir -p disk/tables media outside; ln -s disk data; echo saved >data/tables/rows; touch media/film");
  await inHome("echo saved >acme.json");
  await inHome("echo mine >outside/rows; ln -s ../outside data/link");
  await triOk("apply", "-f", home);

  const { stdout, stderr } = await tri(["backup", "enable", repository]);
  expect(stdout, stderr).toContain(`backup of project ${PROJECT}\n`);
  expect(stderr).toMatch(/read-only .*media, and is not backed up/);
  const [, copy] = /read-only[^]*`tri (volume export [^`]+)/.exec(await failure("backup", "app:/media"))!;
  await triOk(...copy!.replace("FILE", join(home, "media")).split(" "));
  expect(await inHome("tar -tf media.tar.gz")).toContain("film");
  expect(await failure("restore", "app:/data", "--snapshot", "00000000", "--yes")).toContain("error[backup-failed]");

  await inHome("echo later | tee data/tables/rows acme.json");
  for (const path of ["/data/tables/rows", "/acme.json"]) {
    await triOk("cp", "--backup", "latest", `app:${path}`, join(home, "taken"), "-n", PROJECT);
    expect(await inHome(`cat taken .${path}; rm taken`)).toBe("saved\nlater\n");
  }
  await inHome("mkdir taken");
  await triOk("cp", "--backup", "latest", "app:/data", join(home, "taken"), "-n", PROJECT);
  expect(await inHome("ls -A taken; cat taken/data/tables/rows; rm -r taken")).toBe("data\nsaved\n");
  await eventually("the temporary volumes are gone", async () =>
    expect(await kubectl("get", "pv")).not.toContain("tri-backup-"),
  );

  await inHome(`rm -r data/tables; ln -s ${home}/outside data/tables; touch data/later`);
  await inHome("echo later >acme.json");
  expect(await failure("restore", "app")).toMatch(/is \w+ old[^]*is lost[^]*--yes/);
  expect(await inHome("ls data/")).toBe("later\nlink\ntables\n");

  await triOk("volume", "restore", "app", "-n", PROJECT, "--yes");
  expect(await inHome("ls -A disk; cat disk/tables/rows outside/rows; readlink data disk/link")).toBe(
    "link\ntables\nsaved\nmine\ndisk\n../outside\n",
  );
  expect(await inHome("cat acme.json")).toBe("saved\n");

  await triOk("undo", "--yes");
  expect(await inHome("ls data/; cat acme.json")).toBe("later\nlink\ntables\nlater\n");
  await triOk("delete", "-f", home, "--volumes");
}, 400_000);

it("a volume moves to another node, and is restored on a third one after the second one is destroyed", async () => {
  const first = await nodeOfDatabase();
  const nodes = (await cachedStatus()).nodes.map(({ name }) => name);
  const [second, third] = nodes.filter((name) => name !== first) as [string, string];
  const name = (await getJson("pvc", CLAIM, "-n", NS)).spec.volumeName;
  await sh("echo first >/data/rows");
  const pin = (node: string | null): Promise<string> => {
    const spec = { template: { spec: { nodeSelector: { "kubernetes.io/hostname": node } } } };
    return kubectl("patch", "statefulset/db", "-n", NS, "-p", JSON.stringify({ spec }));
  };
  await pin(second);
  const move = await eventually("why advises a move", async () => {
    const { stdout } = await tri(["why", "db", "-n", NS]);
    expect(stdout).toContain("tri volume move");
    return /(?<=tri )volume move.*/.exec(stdout)![0];
  });
  expect(await triOk(...move.split(" "))).toContain(`moved to node ${second}`);
  await nodeOfDatabase();
  await pin(null);
  await kubectl("rollout", "status", "statefulset/db", "-n", NS);
  expect(await nodeOfDatabase()).toBe(second);
  await eventually("the old directory is moved away", () => {
    expect(readdirSync(`/var/lib/trireme/${CLUSTER}/hosts/${first}/local-path`)).not.toContain(name);
  });

  await sh("{ cat /data/rows; echo second; } >/dev/shm/rows");
  expect(await volume("backup")).toContain(`volume ${CLAIM}: snapshot`);
  await sh("test -e /dev/shm/resumed");
  expect(await triOk("volume", "ls")).toMatch(
    new RegExp(`^${NS} +${CLAIM} +Bound +${second} .* 64Mi +\\d+s ago `, "m"),
  );

  await triOk("host", "kill", second);
  rmSync(`/var/lib/trireme/${CLUSTER}/hosts/${second}/local-path`, { recursive: true });
  await triOk("node", "remove", second, "--force");
  expect((await tri(["volume", "restore", CLAIM, "-n", NS, "--yes"])).stderr).toContain(
    `node "${second}" is not available`,
  );
  expect(await triOk("why", `pvc/${CLAIM}`, "-n", NS)).toMatch(
    new RegExp(`is stuck on ${second}.*\\n.*last backup is \\w+ old[^]*tri node recover ${second}`),
  );
  await volume("restore", "--node", third, "--yes");
  expect(await nodeOfDatabase()).toBe(third);
  expect(await sh("cat /data/rows")).toBe("first\nsecond\n");
});
