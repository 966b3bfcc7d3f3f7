// Goal: machines that run as systemd services follow a new address, recover from a lost majority although the command
// is interrupted, and keep an application's data. Method: three servers that are also nodes, installed from the release.
// The commands are read from docs/reference/recovery.md, or from the output of `tri doctor`.
import { readFileSync } from "node:fs";
import type { Node } from "@trireme/api";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { within } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { install } from "./release.ts";

const DATA = "/var/lib/trireme/host";
/** The test's ssh connections need the machines' first addresses, so a machine moves to this one and then loses it. */
const SPARE = "192.0.2.111";
const WAIT_MS = 180_000;

const APPLICATION = `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  serviceName: db
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: "${BUSYBOX_IMAGE}"
          command: [sh, -c, "trap exit TERM; sleep 3600 & wait"]
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
`;

/** The record of a server whose join ended before it became a member of the store. */
const LEFTOVER = `
apiVersion: v1
kind: ConfigMap
metadata: { name: trireme-host-d, namespace: kube-system, labels: { trireme.io/host: server } }
data: { role: server, address: 192.0.2.14, hostId: d }
`;

const WEBHOOK = `
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: { name: dead }
webhooks:
  - name: dead.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: { service: { namespace: default, name: dead } }
    rules: [{ operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [pods] }]
`;

let lab: Lab;
let a: TestMachine, b: TestMachine, c: TestMachine;

function documented(start: string): string {
  const lines = readFileSync(`${ROOT}/docs/reference/recovery.md`, "utf8").split("\n");
  return lines.find((line) => line.startsWith(start))!.replace(/ +#.*/, "");
}

const until = (what: string, check: () => Promise<unknown>): Promise<unknown> => within(WAIT_MS, what, check);
const token = async (role: string): Promise<string> => (await a.ok(`tri token create --role ${role}`)).trim();
const joinOptions = async (role: string): Promise<string> =>
  `--join https://${a.address}:6443 --token ${await token(role)} --install`;
const hasData = (): Promise<unknown> =>
  until("the data", async () => expect(await a.ok("tri exec db-0 -- cat /data/row")).toBe("kept\n"));
const containerOfDb = (): Promise<string> =>
  a.ok("tri get pod db-0 -o jsonpath='{.status.containerStatuses[0].containerID}'");

function isReadyAt(name: string, address: string): Promise<unknown> {
  return until(`${name} is ready at ${address}`, async () => {
    const { status } = JSON.parse(await a.ok(`tri get node ${name} -o json`)) as Node;
    expect(status?.addresses).toContainEqual({ type: "InternalIP", address });
    expect(status?.conditions).toContainEqual(expect.objectContaining({ type: "Ready", status: "True" }));
  });
}

function hasFailed(machine: TestMachine, unit: string, code: number): Promise<unknown> {
  return until(`${unit} has failed`, async () => {
    const state = await machine.ok(`systemctl show -p ActiveState -p ExecMainStatus ${unit} | sort`);
    expect(state).toBe(`ActiveState=failed\nExecMainStatus=${code}\n`);
  });
}

/** Returns the lines of a failed check of `tri doctor`. */
async function diagnose(machine: TestMachine, check: string): Promise<string> {
  const { stdout } = await machine.run("tri doctor");
  const [finding] = new RegExp(`^fail +${check} .*\\n( .*\\n)*`, "m").exec(stdout) ?? [];
  expect(finding, stdout).toBeDefined();
  return finding!;
}

const commandOf = (finding: string): string => /\$ (.*)/.exec(finding)![1]!;

beforeAll(async () => {
  lab = await openLab("recovery");
  await lab.switch.allow(SPARE);
  [a, b, c] = await Promise.all([lab.container("a"), lab.container("b"), lab.container("c")]);
  await Promise.all([a, b, c].map(install));
  await a.ok(`ip addr add ${SPARE}/24 dev eth0 && tri server --with-node --address ${SPARE} --install`);
  await a.ok("tri apply -f -", { input: APPLICATION });
  await until("the first write", () => a.ok("tri exec db-0 -- sh -c 'echo kept >/data/row'"));
});
afterAll(() => lab?.close());

it("follows a new address while it is the only machine", async () => {
  await a.ok(`ip addr del ${SPARE}/24 dev eth0`);
  await isReadyAt("a", a.address);
  await hasData();
  expect(await a.ok("systemctl show -p NRestarts trireme-server")).toBe("NRestarts=0\n");
});

it("completes an interrupted recovery, and leaves the survivor's containers running", async () => {
  // The snapshot that they receive has the previous address of a.
  for (const machine of [b, c]) await machine.ok(`tri server --with-node ${await joinOptions("server")}`);
  await a.ok("tri apply -f -", { input: LEFTOVER });
  const container = await containerOfDb();
  await Promise.all([b.kill(), c.kill()]);
  const recover = `${documented("tri server recover")} --yes`;
  await until("no leader", async () => expect(await diagnose(a, "quorum")).toContain("$ tri server recover"));
  const stages = ["! systemctl -q is-active trireme-server", `[ -e ${DATA}/store.before-recovery ]`];
  for (const stage of stages) {
    await a.ok(`setsid ${recover} >output 2>&1 &
      until ${stage}; do kill -0 $! || { cat output; exit 1; }; sleep 0.01; done; kill -KILL -$!`);
  }
  expect(await a.ok(recover)).toContain("only server");
  await hasData();
  expect(await containerOfDb()).toBe(container);
  expect(await a.ok(recover)).toContain("already the only server");
  expect(await a.ok("tri get configmaps -n kube-system -o name | grep trireme-host-")).toMatch(/^\S+-a\n$/);
  await a.ok(documented("tri node remove").replace("NAME", "c"));
  // Until then, the new pod could be bound to b.
  await until("b is not ready", async () => expect(await a.ok("tri get node b")).toContain("NotReady"));
  await a.ok(`tri run second --image ${BUSYBOX_IMAGE} --command -- sleep 3600`);
  await until("a new pod", () => a.ok("tri exec second -- true"));
});

it("stops the control plane of an old server, and joins it with the commands of doctor", async () => {
  await b.boot();
  await hasFailed(b, "trireme-server", 6);
  expect(await b.ok("ss -Hltn")).not.toMatch(/:(6443|4222|2379) /);
  const finding = await diagnose(b, "membership");
  expect(finding).toContain("on a: tri cluster token create --role server\n");
  for (const [, command] of finding.matchAll(/here: (.*)/g))
    await b.ok(command!.replace("TOKEN", await token("server")));
  await isReadyAt("b", b.address);
  await b.ok("tri token create");
});

it("moves a node with one command, which doctor prints once its service has failed", async () => {
  await c.boot();
  await c.ok("tri uninstall --purge --yes --keep-release");
  await c.ok(`tri agent ${await joinOptions("node")}`);
  await c.ok(`ip addr add ${SPARE}/24 dev eth0 && ${documented("tri agent --address").replace("NEW", SPARE)}`);
  await isReadyAt("c", SPARE);
  await c.ok(`ip addr del ${SPARE}/24 dev eth0`);
  await hasFailed(c, "trireme-agent", 5);
  await c.ok(commandOf(await diagnose(c, "address")));
  await isReadyAt("c", c.address);
  // A node whose only server has moved knows no server.
  await c.ok(`systemctl stop trireme-agent; echo '[{"name":"a","address":"${SPARE}"}]' >${DATA}/servers.json`);
  await c.ok(documented("tri agent --join").replace("NEW", a.address));
  expect(await c.ok(`cat ${DATA}/servers.json`)).toContain(a.address);
});

it("names a dead webhook that blocks pods", async () => {
  await a.ok("tri apply -f -", { input: WEBHOOK });
  await a.ok(commandOf(await diagnose(a, "webhook dead.example.com")));
  await a.ok(`tri run third --image ${BUSYBOX_IMAGE} --command -- true`);
  await hasData();
});
