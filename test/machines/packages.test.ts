/**
 * Goal: Trireme is installed, upgraded and removed on a machine that has Docker's own packages, without removing a
 * package or leaving anything behind. Method: two machines with stand-ins for docker-ce and containerd.io, one for the
 * .deb and one for the checkout and the archive, and snapshots before and after.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { VERSION } from "@trireme/base";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { SNAPSHOT, install, releaseDir } from "./release.ts";

const ARCH = process.arch === "x64" ? "amd64" : process.arch;
const NEXT = "99.0.0";
const DEMO = "deploy/examples/demo/compose.yaml";

/** Installs packages with the relations and paths of Docker's own. The programs are Debian's. */
const INSTALL_DOCKER = `set -e; cd /var/tmp; apt-get update
  package() {
    mkdir -p $1/DEBIAN
    printf "Package: $1\\nVersion: 27.0\\nArchitecture: all\\nMaintainer: test\\nDescription: stand-in\\n$2\\n" >$1/DEBIAN/control
    dpkg-deb -Znone --root-owner-group --build $1
  }
  for name in containerd runc; do dpkg-deb -x /srv/packages/$name.deb debian; done
  mkdir -p containerd.io/usr/bin
  find debian/usr/bin debian/usr/sbin -type f -exec mv {} containerd.io/usr/bin \\;
  package containerd.io 'Conflicts: containerd, runc\\nProvides: containerd, runc\\nReplaces: containerd, runc'
  package docker-ce 'Depends: containerd.io (>= 1.6.24), iptables\\nConflicts: docker.io\\nReplaces: docker-engine'
  apt-get install -y ./containerd.io.deb ./docker-ce.deb
  iptables -t nat -N DOCKER
  iptables -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
  iptables -P FORWARD DROP
  ip link add docker0 type bridge`;

const HOST_PORT_POD = JSON.stringify({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "direct" },
  spec: {
    containers: [{ name: "web", image: "trireme.local/hello:1", ports: [{ containerPort: 8080, hostPort: 8099 }] }],
  },
});

let lab: Lab;
/** The folders of this release and of the next one. */
let current: string;
let next: string;

beforeAll(async () => {
  lab = await openLab("packages");
  current = await releaseDir();
  next = join(lab.dir, "next");
  await must(join(ROOT, "tri"), ["dev", "release", "--no-npm", "--arch", ARCH, "--as", NEXT, "--out", next], {
    timeoutMs: 600_000,
  });
});
afterAll(() => lab.close());

async function machineWithDocker(name: string): Promise<TestMachine> {
  const machine = await lab.container(name);
  await machine.ok(INSTALL_DOCKER);
  return machine;
}

async function packagesOf(machine: TestMachine): Promise<string[]> {
  return (await machine.ok(`dpkg --get-selections | sed -n 's/\\s*\\binstall$//p'`)).trim().split("\n");
}

/** Copies the release file whose name ends in `suffix`, and returns its path on the machine. */
async function upload(machine: TestMachine, dir: string, suffix: string): Promise<string> {
  const name = readdirSync(dir).find((file) => file.endsWith(suffix))!;
  await machine.put(join(dir, name), `/var/tmp/${name}`);
  return `/var/tmp/${name}`;
}

describe("the .deb", () => {
  let machine: TestMachine;
  let before: { packages: string[]; state: string };
  const containers = (): Promise<string> => machine.ok("pgrep -x hello");
  const serves = (port: number): Promise<string> =>
    machine.ok(`curl -fsS -m 5 --retry 60 --retry-delay 1 --retry-all-errors http://${machine.address}:${port}/`);

  it("keeps Docker's packages and the user's haproxy, and starts no service", async () => {
    machine = await machineWithDocker("deb");
    await machine.ok("apt-get install -y --no-install-recommends haproxy");
    await machine.ok("until [ $(pgrep -cx haproxy) = 2 ]; do sleep 0.1; done");
    const haproxy = await machine.ok("pgrep -x haproxy");
    before = { packages: await packagesOf(machine), state: await machine.ok(SNAPSHOT) };
    await install(machine);
    expect(await packagesOf(machine)).toEqual(expect.arrayContaining([...before.packages, "trireme", "conntrack"]));
    expect(await packagesOf(machine)).not.toContain("nats-server");
    expect(await machine.ok("pgrep -x haproxy; systemctl is-enabled haproxy")).toBe(`${haproxy}enabled\n`);
  });

  it("has tri on PATH, with its commit, man page and completion, and without the developers' commands", async () => {
    expect(await machine.ok("tri version --client")).toMatch(`Client Version: v${VERSION}\nClient Commit: `);
    expect(await machine.ok("zcat /usr/share/man/man1/tri.1.gz")).toContain('.SS "tri cluster token create"');
    expect(await machine.ok("cat /usr/share/bash-completion/completions/tri")).toContain("complete -F _tri tri");
    expect(await machine.ok("tri help; tri help agent")).not.toMatch(/\.\/tri|bench/);
    expect((await machine.run("tri test")).stderr).toContain("unknown command");
  });

  it("runs a server with a node", async () => {
    await machine.ok("tri server --with-node --install");
    await machine.ok(`tri apply -f /usr/lib/trireme/${DEMO}`);
    await machine.ok("tri apply --wait -f -", { input: HOST_PORT_POD });
    expect(await serves(8080)).toMatch(/^web-/);
    expect(await serves(8099)).toBe("direct\n");
  });

  it("refuses to stop a server that systemd would restart", async () => {
    expect((await machine.run("tri server stop")).stderr).toContain("systemctl stop trireme-server");
  });

  it("upgrades to the next file without restarting a container, and refuses the way back", async () => {
    const running = await containers();
    const upgrade = `tri upgrade ${await upload(machine, next, ".deb")}`;
    expect(await machine.ok(upgrade)).toMatch(/restarted: .*store, control, .*agent, dns/);
    expect(await machine.ok("tri version --client")).toContain(`v${NEXT}\n`);
    expect(await machine.ok(upgrade)).toContain("restarted: nothing");
    const back = await machine.run("tri upgrade /var/tmp/trireme.deb");
    expect([back.code === 0, back.stderr]).toEqual([false, expect.stringContaining("downgrades are not supported")]);
    expect(await containers()).toBe(running);
  });

  it("stops everything when apt removes it, and keeps the data for the next installation", async () => {
    await machine.ok("apt-get purge -y trireme");
    expect((await machine.ok(SNAPSHOT)).replace("/var/lib/trireme\n", "")).toBe(before.state);
    await machine.ok(
      `sh ${await upload(machine, next, "install.sh")} ${await upload(machine, next, ".deb")} && tri server --install`,
    );
    expect(await serves(8080)).toMatch(/^web-/);
  });

  it("leaves nothing after uninstall --purge, which needs a confirmation and spares mounted files", async () => {
    expect((await machine.run("tri uninstall --purge")).stderr).toContain("nothing was changed");
    await serves(8080);
    const disk = "/var/lib/trireme/host/disk";
    await machine.ok(`mkdir ${disk} /srv/own; echo kept >/srv/own/file; mount --bind /srv/own ${disk}`);
    expect((await machine.run("tri uninstall --purge --yes")).stderr).toContain(`${disk} is a mount point`);
    expect(await machine.ok(`umount ${disk}; cat /srv/own/file`)).toBe("kept\n");
    await machine.ok("tri uninstall --purge --yes");
    expect(await machine.ok(SNAPSHOT)).toBe(before.state);
    expect(await packagesOf(machine)).toEqual(expect.arrayContaining(before.packages));
  });

  it("uses the data directory of the service by default", async () => {
    await install(machine);
    await machine.ok("tri server --data-dir /srv/trireme --install");
    expect(await machine.ok("tri get namespaces")).toContain("default");
    await machine.ok("tri uninstall --purge --yes && test ! -e /srv/trireme/host.json");
    await machine.kill();
  });
});

describe("the checkout and the archive", () => {
  let machine: TestMachine;
  let before: { packages: string[]; state: string };
  let installer: string;
  // The checkout has no Node of its own if this machine has one.
  const checkout = `PATH=/var/tmp/bin:$PATH ${ROOT}/tri`;

  it("install nothing for a dry run, help, a client command or a check", async () => {
    machine = await machineWithDocker("archive");
    await machine.put(process.execPath, "/var/tmp/node");
    await machine.ok("install -D /var/tmp/node /var/tmp/bin/node && apt-get install -y libatomic1");
    before = { packages: await packagesOf(machine), state: await machine.ok(SNAPSHOT) };
    installer = await upload(machine, current, "install.sh");
    for (const words of [`up --dry-run -f ${DEMO}`, "server --help", "version --client"])
      await machine.ok(`cd ${ROOT}; ${checkout} ${words}`);
    expect((await machine.run(`${checkout} volume ls`)).stderr).toContain("error[no-cluster]");
    expect(await machine.ok(`sh ${installer} --check`)).toMatch(/apt will add: .*haproxy/);
    expect(await packagesOf(machine)).toEqual(before.packages);
  });

  it("install the missing programs beside Docker's, and start no service", async () => {
    const command = `sh ${installer} ${await upload(machine, current, ".tar.gz")}`;
    await machine.ok(`${command} && ${command}`);
    expect(await packagesOf(machine)).toEqual(expect.arrayContaining([...before.packages, "haproxy"]));
    const services = await machine.run("systemctl is-enabled haproxy; pgrep haproxy");
    expect(services.stdout).toBe("disabled\n");
  });

  it("fail if apt would remove a package", async () => {
    const packages = await packagesOf(machine);
    await machine.ok("mv /usr/bin/runc /var/tmp/runc");
    const script = await machine.run(`TRIREME_RUNTIME=system ${checkout} agent`);
    // As in a release without the pinned runtime.
    const release = await machine.run(`sed 's/^PACKAGES="/&runc:runc:runc\\n/' ${installer} | sh -s -- --check`);
    await machine.ok("mv /var/tmp/runc /usr/bin/runc");
    expect([script.code, script.stderr]).toEqual([1, expect.stringContaining("error[packages-conflict]")]);
    expect([release.code, release.stderr]).toEqual([1, expect.stringContaining("apt would remove docker-ce")]);
    expect(await packagesOf(machine)).toEqual(packages);
  });

  it("keep the programs that a previous .deb has left marked as automatic", async () => {
    await machine.ok(`apt-mark auto haproxy conntrack && sh ${installer} ${await upload(machine, current, ".tar.gz")}`);
    expect(await machine.ok("apt-mark showauto haproxy conntrack")).toBe("");
  });

  it("report that the .deb of the same release is not installed", async () => {
    const output = await machine.ok(`sh ${installer} ${await upload(machine, current, ".deb")}`);
    expect(output).toContain("the .deb was not installed");
  });

  it("run a local cluster, upgrade it, and leave nothing", async () => {
    const up = `tri up --small --offline -f /usr/local/lib/trireme/${DEMO} && curl -fsS http://127.0.0.1:8080/`;
    expect(await machine.ok(up)).toMatch(/^web-/m);
    expect(await machine.ok(`tri upgrade ${await upload(machine, next, ".tar.gz")}`)).toContain("local is upgraded");
    expect(await machine.ok("tri version --client")).toContain(`v${NEXT}\n`);
    await machine.ok("tri uninstall --purge --yes");
    expect(await machine.ok(SNAPSHOT)).toBe(before.state);
  });
});
