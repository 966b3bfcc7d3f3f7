/**
 * Goal: a compose file's NFS volume works, and a stopped server blocks only its own pods. Method: an emulated machine,
 * whose kernel is both the client and the server.
 */
import { afterAll, beforeAll, expect, it } from "vitest";
import { stringify } from "yaml";
import { sleep } from "@trireme/base";
import { within } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { install } from "./release.ts";

const SLOW = { timeoutMs: 800_000 };
const SERVER = "192.0.2.50";
const image = "trireme.local/hello:1";
/** It numbers its lines, so the file shows a restart or a lost write. */
const WRITER = "i=0; while echo $$((++i)) >>/data/log; do sleep 1; done";

let lab: Lab;
let vm: TestMachine;

const sh = (script: string): Promise<string> => vm.ok(`set -e\n${script}`, SLOW);
const soon = (what: string, probe: () => Promise<void>): Promise<void> =>
  within(SLOW.timeoutMs, what, () => sleep(5_000).then(probe));
const lines = async (): Promise<number[]> => (await sh("cat /srv/export/log")).trim().split("\n").map(Number);

async function apply(name: string, project: object): Promise<void> {
  await vm.ok(`cat >${name}.yaml && tri apply -f ${name}.yaml`, { ...SLOW, input: stringify({ name, ...project }) });
}

async function expectWrites(): Promise<void> {
  const { length } = await lines();
  await soon("the file grows", async () => expect((await lines()).length).toBeGreaterThan(length + 1));
  const all = await lines();
  expect(all).toEqual(all.map((_, i) => i + 1));
}

beforeAll(async () => {
  lab = await openLab("nfs");
  vm = await lab.virtualMachine("vm");
  await install(vm);
  await sh(String.raw`mkdir -p /etc/nfs.conf.d /etc/exports.d /srv/export/empty
    touch /srv/export/log
    printf '[nfsd]\ngrace-time=10\nlease-time=10\n' >/etc/nfs.conf.d/test.conf
    echo '/srv/export *(rw,no_root_squash,no_subtree_check)' >/etc/exports.d/test.exports
    ip addr add ${SERVER}/32 dev lo
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends nfs-kernel-server`);
  await sh(`tri server --with-node --install --address ${vm.address}`);
});

afterAll(() => lab?.close());

it("mounts the export of driver_opts", async () => {
  await apply("files", {
    services: { writer: { image, entrypoint: ["sh", "-c", WRITER], volumes: ["data:/data"] } },
    volumes: { data: { driver_opts: { type: "nfs", o: `addr=${SERVER},nfsvers=4`, device: ":/srv/export" } } },
  });
  await expectWrites();
});

it("starts and removes other pods while the server is stopped", async () => {
  await sh("systemctl stop nfs-server");
  await apply("other", {
    services: { web: { image, ports: ["8080:8080"], volumes: ["own:/data"] } },
    volumes: { own: {} },
  });
  expect(await lab.ok(`curl -fsS -m 60 --noproxy '*' http://${vm.address}:8080/`)).toMatch(/^web-/);
  await sh("tri down -f other.yaml");
});

it("why names the server", async () => {
  await soon("the agent reports the volume", async () => {
    const { stdout } = await vm.run("tri why writer -n files", SLOW);
    expect(stdout).toContain(`cannot access /srv/export on the NFS server ${SERVER}`);
  });
});

it("continues without a restart or a lost write when the server returns", async () => {
  await sh("systemctl start nfs-server");
  await expectWrites();
});

it("uninstalls while the server is stopped, and leaves the export's files", async () => {
  await sh("systemctl stop nfs-server; tri uninstall --purge --yes");
  expect(await sh("cat /proc/mounts; ls /var/lib")).not.toMatch(/ nfs4? |kubelet/);
  expect(await sh("ls /srv/export")).toBe("empty\nlog\n");
});
