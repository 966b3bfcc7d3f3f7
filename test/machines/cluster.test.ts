/** `tri cluster` from a laptop that has the npm client, as a user without root. */
import { spawn } from "node:child_process";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { type Finished, eventually, expectThat, must } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab, provideWireguard } from "./lab.ts";
import { releaseDir } from "./release.ts";

const COMMAND_MS = 800_000;
const NEXT_VERSION = "9.0.0";
const HOST = "shop.example.com";
/** Requests are sent one after the other with this pause, to each of three machines. */
const REQUEST_PAUSE_MS = 100;

let lab: Lab;
let laptop: TestMachine, a: TestMachine, b: TestMachine, c: TestMachine, d: TestMachine;
let release: string;
let acme: string;

function asUser(script: string): Promise<Finished> {
  return laptop.run("runuser -l dev -c 'sh -es'", { input: script, timeoutMs: COMMAND_MS });
}

async function ok(script: string): Promise<string> {
  const { code, stdout, stderr } = await asUser(script);
  expect(code, `${script}\n${stdout}\n${stderr}`).toBe(0);
  if (script.startsWith("tri cluster")) process.stdout.write(`$ ${script}\n${stderr}${stdout}\n`);
  return stdout;
}

const nodeNames = async (): Promise<string[]> => (await ok("tri get nodes -o name")).match(/(?<=\/)\S+/g) ?? [];

const isInstalled = async (machine: TestMachine): Promise<boolean> => (await machine.run("command -v tri")).code === 0;

const storePids = (): Promise<string[]> =>
  Promise.all([a, b, c].map((machine) => machine.ok("cat /var/lib/trireme/host/run/store.pid")));

function curlShop({ address }: TestMachine): string {
  return `curl -fsS -m 20 --cacert root.pem --resolve ${HOST}:443:${address} https://${HOST}/`;
}

/** Starts an ACME issuer that ends with the lab. Returns the options that select it. */
async function startIssuer(): Promise<string> {
  const script = `import { writeFileSync } from "node:fs"; import { startPebble } from "@trireme/fixtures";
    const { ca, directory, root } = await startPebble("${lab.address}", { target: "${b.address}" });
    for (const [name, text] of [["ca.pem", ca], ["root.pem", await root()], ["directory", directory]])
      writeFileSync("${lab.dir}/" + name, text);`;
  const command = [`--net=/run/netns/${lab.netns}`, process.execPath, "--input-type=module", "-e", script];
  const env = { ...process.env, TMPDIR: lab.dir };
  spawn("nsenter", command, { cwd: import.meta.dirname, env, stdio: ["ignore", "ignore", "inherit"] }).unref();
  const directory = await eventually("the issuer", () => readFileSync(`${lab.dir}/directory`, "utf8"));
  for (const name of ["ca.pem", "root.pem"]) await laptop.put(`${lab.dir}/${name}`, `/home/dev/${name}`);
  return `--acme-email me@example.com --acme-directory ${directory} --acme-ca ca.pem`;
}

/** Machine b has a login with sudo, and c is behind a jump host. */
async function prepareLaptop(): Promise<void> {
  await laptop.put(process.execPath, "/usr/local/bin/node");
  await laptop.ok(
    `set -e; apt-get update; apt-get install -y libatomic1; chmod 755 /usr/local/bin/node; useradd -m dev; mkdir /opt/client
    tar -xzf ${release}/${readdirSync(release).find((name) => /^trireme-\d.*\.tgz$/.test(name))} -C /opt/client --strip-components=1
    ln -s "/opt/client/$(node -p 'require("/opt/client/package.json").bin.tri')" /usr/local/bin/tri
    cp -rL ${release} /home/dev/release`,
  );
  await b.ok(`set -e; useradd -m -p '*' admin; cp -r .ssh /home/admin; chown -R admin /home/admin
    echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin`);
  await ok(`umask 077; mkdir .ssh; echo '${readFileSync(lab.sshKey, "utf8")}' >.ssh/id_ed25519
    ssh-keyscan -t ed25519 ${a.address} ${b.address} ${c.address} ${d.address} >.ssh/known_hosts
    printf '%s\\n' 'Host b' 'HostName ${b.address}' 'User admin' >.ssh/config
    printf '%s\\n' 'Host c' 'HostName ${c.address}' 'User root' 'ProxyJump b' >>.ssh/config
    echo '{services: {web: {x-trireme: {host: ${HOST}, port: 8080}}}}' >compose.https.yaml
    cat >compose.yaml <<'END'\n${readFileSync(join(ROOT, "deploy/examples/demo/compose.yaml"), "utf8")}END`);
}

beforeAll(async () => {
  release = await releaseDir();
  lab = await openLab("cluster");
  const machines = await Promise.all(["a", "b", "c", "d", "laptop"].map((name) => lab.container(name)));
  [a, b, c, d, laptop] = machines as [TestMachine, TestMachine, TestMachine, TestMachine, TestMachine];
  await Promise.all([a, b, c, d].map(provideWireguard));
  const firewall = "apt-get update && apt-get install -y ufw && ufw allow 22,80,443/tcp && ufw --force enable";
  await Promise.all([prepareLaptop(), ...[a, b, c].map((machine) => machine.ok(firewall))]);
  acme = await startIssuer();
});

afterAll(() => lab?.close());

const create = (): string => `tri cluster create root@${a.address} b c --release release ${acme}`;

it("reports the problems of all machines at once, and changes none", async () => {
  await d.ok("systemd-run -u squatter systemd-socket-activate -l 0.0.0.0:6443 true; useradd -m -p '*' guest");
  await d.ok(`cp -r .ssh /home/guest; chown -R guest /home/guest; ip route add blackhole ${c.address}`);
  const machines = `root@${a.address} a=b c root@${d.address} guest@${d.address} root@${laptop.address}`;
  const { code, stderr } = await asUser(`tri cluster create ${machines} --release release`);
  await d.ok(`systemctl stop squatter; ip route del blackhole ${c.address}`);
  expect(code, stderr).not.toBe(0);
  expect(stderr).toContain("Host key verification failed");
  expect(stderr).toContain("sudo: a password is required");
  expect(stderr).toContain("6443 (API) is in use by systemd-socket");
  expect(stderr).toContain(`root@${a.address} is also named "a"`);
  expect(stderr).toContain(`it cannot reach "c" at ${c.address}`);
  expect(stderr).toContain("no machine was changed");
  for (const machine of [a, b, c, d]) expect(await machine.ok("find /var /run -iname '*trireme*'")).toBe("");
});

it("takes three bare machines with ufw to an application with HTTPS in two commands", async () => {
  const started = performance.now();
  const seconds = (): string => ((performance.now() - started) / 1000).toFixed(1);
  await ok(create());
  const created = seconds();
  expect(await ok("tri apply -p demo -f compose.yaml -f compose.https.yaml")).toContain(`https://${HOST}`);
  await eventually("a trusted certificate", () => ok(curlShop(a)));
  process.stdout.write(`three bare machines to HTTPS: ${seconds()} s, of which ${created} s for tri cluster create\n`);

  for (const machine of [a, b, c]) {
    await eventually(`the demo at ${machine.name}`, () =>
      ok(`${curlShop(machine)}; curl -fsS ${machine.address}:8080`),
    );
    expect(await machine.ok("journalctl -o cat | grep -c 'tri1[.]'; iptables -S | grep trireme-join || true")).toBe(
      "0\n",
    );
  }
});

it("works from the laptop through ssh while the API's port is closed", async () => {
  expect((await asUser(`curl -k -m 1 https://${a.address}:6443`)).code).not.toBe(0);
  const logins = async (): Promise<number> => Number(await a.ok("journalctl -o cat | grep -c '^Accepted publickey'"));
  const before = await logins();
  expect(await ok("tri ps -p demo")).toMatch(/web.*Running/);
  // All reads share one login, which a busy machine may have to repeat.
  expect((await logins()) - before).toBeLessThanOrEqual(3);
  await ok("tri logs -n demo web");
  expect(await ok("tri exec -p demo api -- wget -qO- http://web:8080/")).toContain("web-");
  await ok("tar -xzOf release/*-linux-*.tar.gz --occurrence trireme/.build/images/images.tar >images.tar");
  expect(await ok("tri image push images.tar")).toContain("to 3 nodes");
  // This stand-in for a builder exports the first built-in image.
  await ok(`mkdir -p bin built; printf '#!/bin/sh\\n[ "$1" != save ] || cp ~/images.tar "$3"\\n' >bin/docker; chmod +x bin/docker
    echo 'FROM scratch' >built/Dockerfile; echo '{services: {app: {build: .}}}' >built/compose.yaml`);
  await ok("PATH=~/bin:$PATH tri apply -f built/compose.yaml");
  expect(await ok("tri ps -n built")).toMatch(/app.*Running/);
});

it("fails with the cause while the tunnel between two machines is blocked", async () => {
  // No check of the node itself traces this hook, so it acts like a provider's firewall.
  const chain = `type filter hook ingress device eth0 priority 0; ip saddr ${b.address} udp dport { 4789, 51871 } drop`;
  await a.ok(`nft 'table netdev provider { chain port { ${chain}; }; }'`);
  const { code, stderr } = await asUser(create());
  await a.ok("nft delete table netdev provider");
  expect(stderr).toMatch(/a: pod to pod on b: .*timed out[^]*must carry UDP 4789/);
  expect(code).toBe(1);
});

it("verifies the cluster, and takes the context's first server out through ssh", async () => {
  const output = await ok("tri cluster verify --offline --machine a --yes || echo exit $?");
  expect(output).toMatch(/^skip +backup and restore [^]*^exit 7$/m);
  expect(output).toMatch(/^warn +API port/m);
  for (const check of ["internal ports", "MTU", "ports 80 and 443", "without a", "return of a", "clean-up"])
    expect(output).toMatch(new RegExp(`^ok +${check}  `, "m"));
});

it("changes nothing when it is repeated", async () => {
  for (const machine of [a, b, c]) await machine.ok("ufw allow 6443/tcp");
  const before = await storePids();
  await ok(create());
  expect(await storePids()).toEqual(before);
  expect(await ok("cat .kube/config")).not.toContain("tunnel");
});

it("adds a node, and rejects a new cluster on it", async () => {
  await ok(`tri cluster add --node worker=root@${d.address} --release release`);
  expect(await nodeNames()).toEqual(["a", "b", "c", "worker"]);
  const { stderr } = await asUser(`tri cluster create root@${d.address} --cluster-name other --release release`);
  expect(stderr).toContain('it is already node "worker"');
});

it("upgrades under continuous requests without losing one", async () => {
  const next = join(ROOT, ".build/test-release-next");
  const arch = process.arch === "x64" ? "amd64" : process.arch;
  const flags = ["--arch", arch, "--as", NEXT_VERSION, "--out", next];
  await must(join(ROOT, "tri"), ["dev", "release", ...flags], { timeoutMs: COMMAND_MS });
  await laptop.ok(`cp -rL ${next} /home/dev/next`);
  const script = `const [end, ...urls] = process.argv.slice(1);
    const send = (url) => fetch(url, { headers: { connection: "close" }, signal: AbortSignal.timeout(30_000) });
    while (!require("node:fs").existsSync(end)) {
      for (const url of urls) console.log(await send(url).then(({ status }) => status, (error) => url + error.cause));
      await new Promise((resolve) => setTimeout(resolve, ${REQUEST_PAUSE_MS}));
    }`;
  const urls = [a, b, c].map(({ address }) => `http://${address}:8080/`).join(" ");
  const secure = `until [ -e done ]; do ${curlShop(a)} -o /dev/null -w '%{http_code}\\n' 2>&1 || true; sleep 0.5; done`;
  const before = await storePids();
  const loads = [asUser(`node -e '(async () => { ${script} })()' done ${urls}`), asUser(secure)];
  await ok("tri cluster upgrade --release next").finally(() => ok("touch done"));
  for (const { stdout, stderr } of await Promise.all(loads)) {
    const results = stdout.trim().split("\n");
    expect(results.length, stderr).toBeGreaterThan(10);
    expect(results.filter((result) => result !== "200")).toEqual([]);
    process.stdout.write(`${results.length} requests during the upgrade\n`);
  }
  for (const machine of [a, b, c, d]) expect(await machine.ok("tri version --client")).toContain(NEXT_VERSION);
  for (const pid of await storePids()) expect(before).not.toContain(pid);
  expect(await ok("tri cluster upgrade --release next")).toContain("upgraded: nothing");
  expect((await asUser("tri cluster upgrade --release release")).stderr).toContain("downgrade");
});

it("serves, and accepts commands, after the first server is killed", async () => {
  await a.kill();
  await eventually("a write", () => ok("tri scale -p demo web --replicas 3"));
  await eventually("twenty responses in a row", () =>
    ok(`for i in $(seq 10); do ${curlShop(b)} -m 2; curl -fsS -m 2 ${c.address}:8080; done`),
  );
  await eventually("three pods on the other machines", async () => {
    const { items } = JSON.parse(await ok("tri get deployments -n demo -o json")) as {
      items: { status: { readyReplicas?: number } }[];
    };
    expectThat(
      items.some(({ status }) => status.readyReplicas === 3),
      JSON.stringify(items),
    );
  });
});

it("removes a lost server, a node and a running server", async () => {
  expect((await asUser("tri cluster remove b")).stderr).toContain("no quorum");
  expect((await asUser("tri cluster remove a")).stderr).toContain("add --force");
  await ok("tri cluster remove a --force");
  await ok("tri cluster remove worker c --purge");
  expect(await nodeNames()).toEqual(["b"]);
  expect([await isInstalled(c), await isInstalled(d)]).toEqual([false, false]);
  await eventually("the demo", () => ok(curlShop(b)));
});

it("completes a create that was interrupted at each stage", async () => {
  await b.ok("tri uninstall --purge --yes");
  const command = `tri cluster create b c root@${d.address} --release release --pod-cidr 10.42.0.0/16 --tls-san api.example.com`;
  for (const stage of [": copy", ": install", ": start", ": join"]) {
    // The process group includes the ssh clients.
    await ok(`setsid ${command} --progress json 2>progress &
      until grep -q '${stage}' progress; do kill -0 $! || { cat progress; exit 1; }; sleep 0.1; done
      sleep ${stage === ": copy" ? 0.1 : 1}; kill -KILL -$!; rm progress`);
  }
  await ok(command);
  expect(await nodeNames()).toEqual(["b", "c", "d"]);
  expect(await ok("tri get nodes -o jsonpath='{.items[*].spec.podCIDR}'")).toMatch(/^(10\.42\.\d\.0\/24\s*){3}$/);
  const certificate = "openssl x509 -noout -ext subjectAltName -in /var/lib/trireme/host/pki/apiserver.crt";
  expect(await d.ok(certificate)).toContain("api.example.com");
});
