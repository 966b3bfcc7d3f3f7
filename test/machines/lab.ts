/** Machines with Debian, systemd and sshd on a closed network, which is as strict as that of a cloud. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { cgroupRoots, createCgroup, killGroup, removeCgroup, removeEmptyCgroup } from "@trireme/machine";
import { type Finished, type RunOptions, must, run } from "../e2e/process.ts";
import { startRegistry } from "./registry.ts";
import { Shell } from "./shell.ts";
import { MTU, Switch } from "./switch.ts";

/** Documentation networks (RFC 5737). */
const NETWORK = "192.0.2";
const SECOND_NETWORK = "198.51.100";
const FIRST_MACHINE = 11;
const LABS_CGROUP = "/trireme-labs";
/** The weight of the tests themselves; see cpu-share.ts. */
const WEIGHT_IN_PROCESSES = 4;
const COMMAND_MS = 240_000;
/** Long enough for an emulated machine on a busy processor. */
const BOOT_MS = 900_000;
const ROOT_MS = 1_800_000;
const REBOOT = "systemd-run --on-active=100ms --timer-property=AccuracySec=1ms systemctl reboot";

/** A network namespace with a switch and no uplink. Commands run in it with this machine's files. */
export class Lab extends Shell {
  /** The machines' gateway and nameserver. It forwards nothing. */
  readonly address = `${NETWORK}.1`;
  readonly netns: string;
  readonly dir: string;
  readonly cgroup: string;
  /** Private key that root accepts on all machines. */
  readonly sshKey: string;
  /** Output of debian-root.sh. */
  readonly cache: string;
  readonly switch: Switch = new Switch(this);
  #machines = 0;
  #stopRegistry: (() => Promise<void>) | undefined;

  constructor(name: string, cache: string) {
    super();
    this.netns = `tri-lab-${name}`;
    this.dir = `/var/tmp/trireme-lab-${name}`;
    this.cgroup = `${LABS_CGROUP}/${name}`;
    this.sshKey = `${this.dir}/id_ed25519`;
    this.cache = cache;
  }

  run(script: string, options?: RunOptions): Promise<Finished> {
    // bash reads ~/.bashrc if its input is a socket, as those of Node are.
    return run("nsenter", [`--net=/run/netns/${this.netns}`, "bash", "--norc", "-c", script], {
      timeoutMs: COMMAND_MS,
      ...options,
    });
  }

  /** Starts a machine in namespaces, on this machine's kernel. The checkout is mounted read-only at its own path. */
  container(name: string): Promise<TestMachine> {
    return this.#start(name, "boot-container.sh");
  }

  /** Starts an emulated machine with Debian's kernel, cgroup v2 and AppArmor. */
  virtualMachine(name: string): Promise<TestMachine> {
    return this.#start(name, "boot-vm.sh");
  }

  async #start(name: string, script: string): Promise<TestMachine> {
    const machine = new TestMachine(this, name, FIRST_MACHINE + this.#machines++, script);
    await this.switch.connect(machine);
    await machine.boot();
    return machine;
  }

  /** Serves the images of OCI archives to the machines as Docker Hub and registry.example.com, until a machine dies. */
  async startRegistry(archives: readonly string[], machines: readonly TestMachine[]): Promise<void> {
    this.#stopRegistry = await startRegistry(this, archives, machines);
  }

  async stopRegistry(): Promise<void> {
    await this.#stopRegistry?.();
  }

  /** Removes the machines and the network. */
  async close(): Promise<void> {
    this.switch.close();
    await killGroup(this.cgroup);
    // The registry, and the shared connections of ssh.
    await run("sh", ["-c", `ip netns pids ${this.netns} | xargs -r kill -KILL; ip netns del ${this.netns}`]);
    await must("rm", ["-rf", "--one-file-system", this.dir], { timeoutMs: COMMAND_MS });
    removeCgroup(this.cgroup);
    removeEmptyCgroup(LABS_CGROUP);
  }
}

/** Creates a lab, replacing one of this name that an interrupted run left. The first call downloads Debian. */
export async function openLab(name: string, suite: "bookworm" | "trixie" = "trixie"): Promise<Lab> {
  const cache = await must(join(import.meta.dirname, "debian-root.sh"), [suite], { timeoutMs: ROOT_MS });
  const lab = new Lab(name, cache.trim());
  await lab.close();
  mkdirSync(`${lab.dir}/shared`, { recursive: true });
  await must("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", lab.sshKey]);
  await must("ip", ["netns", "add", lab.netns]);
  await lab.ok("ip link set lo up");
  await lab.switch.create([lab.address, `${SECOND_NETWORK}.1`]);
  return lab;
}

/** A machine of a lab. Commands run on it as root, through ssh. */
export class TestMachine extends Shell {
  readonly name: string;
  readonly address: string;
  /** In another subnet on the same interface, like the address to which DigitalOcean delivers a reserved IP. */
  readonly secondAddress: string;
  readonly mac: string;
  readonly #lab: Lab;
  readonly #dir: string;
  readonly #cgroup: string;
  readonly #bootCommand: readonly string[];
  #process: ChildProcess | undefined;

  constructor(lab: Lab, name: string, number: number, script: string) {
    super();
    this.name = name;
    this.address = `${NETWORK}.${number}`;
    this.secondAddress = `${SECOND_NETWORK}.${number}`;
    this.mac = `02:54:52:00:00:${number}`;
    this.#lab = lab;
    this.#dir = `${lab.dir}/${name}`;
    this.#cgroup = `${lab.cgroup}/${name}`;
    this.#bootCommand = [
      join(import.meta.dirname, script),
      lab.cache,
      this.#dir,
      this.#cgroup,
      lab.netns,
      name,
      this.mac,
    ];
    for (const folder of ["root", "work"]) mkdirSync(`${this.#dir}/${folder}`, { recursive: true });
    const files = {
      "etc/hostname": `${name}\n`,
      "etc/hosts": `127.0.0.1 localhost\n127.0.1.1 ${name}\n`,
      "etc/systemd/network/eth0.network": `[Match]\nName=eth0\n[Network]\nAddress=${this.address}/24\nGateway=${lab.address}\nDNS=${lab.address}\n`,
      "etc/systemd/network/eth0.network.d/cloud.conf": `[Link]\nMTUBytes=${MTU}\n[Network]\nAddress=${this.secondAddress}/24\n`,
      "root/.ssh/authorized_keys": readFileSync(`${lab.sshKey}.pub`, "utf8"),
    };
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(`${this.#dir}/upper/${path}`), { recursive: true });
      writeFileSync(`${this.#dir}/upper/${path}`, text);
    }
  }

  run(script: string, options?: RunOptions): Promise<Finished> {
    return run("nsenter", [`--net=/run/netns/${this.#lab.netns}`, ...this.#ssh(), script], {
      timeoutMs: COMMAND_MS,
      ...options,
    });
  }

  /** Copies a file of this machine to the test machine. */
  async put(localFile: string, remotePath: string): Promise<void> {
    await this.#lab.ok(`${this.#ssh().join(" ")} 'cat >${remotePath}' <${localFile}`, { timeoutMs: BOOT_MS });
  }

  /** Powers the machine on, and waits until sshd responds. */
  async boot(): Promise<void> {
    createCgroup(this.#cgroup, cgroupRoots(), WEIGHT_IN_PROCESSES);
    const log = openSync(`${this.#dir}/console.log`, "a");
    const child = spawn("setpriv", ["--pdeathsig", "KILL", ...this.#bootCommand], { stdio: ["ignore", log, log] });
    closeSync(log);
    this.#process = child;
    const deadline = performance.now() + BOOT_MS;
    while ((await this.run("true")).code !== 0) {
      if (child.exitCode !== null || child.signalCode !== null || performance.now() > deadline) {
        throw new Error(`${this.name} did not boot:\n${readFileSync(`${this.#dir}/console.log`, "utf8")}`);
      }
      await new Promise((resolve) => setTimeout(resolve, 500));
    }
  }

  /** Stops the lab's registry, and cuts the power. A virtual machine loses the writes that it has not synced. */
  async kill(): Promise<void> {
    await this.#lab.stopRegistry();
    const exited = this.#exited();
    await killGroup(this.#cgroup);
    await exited;
    await this.#powerOff();
  }

  /** Shuts the machine down in order, and boots it again. `request` runs the command that starts the shutdown. */
  async reboot(request: () => Promise<unknown> = () => this.ok(REBOOT)): Promise<void> {
    const exited = this.#exited();
    await request();
    await exited;
    await this.#powerOff();
    await this.boot();
  }

  async #exited(): Promise<void> {
    if (this.#process?.exitCode === null && this.#process.signalCode === null) await once(this.#process, "exit");
  }

  /** Removes the state that ends with the power: the shared ssh connection and the cgroups. */
  async #powerOff(): Promise<void> {
    await this.#lab.run(`${this.#ssh().join(" ")} -O exit`);
    await killGroup(this.#cgroup);
    removeCgroup(this.#cgroup);
  }

  /** All commands share one connection, because a key exchange takes seconds under emulation. */
  #ssh(): string[] {
    const options = [
      "BatchMode=yes",
      "LogLevel=ERROR",
      "StrictHostKeyChecking=no",
      "UserKnownHostsFile=/dev/null",
      "ControlMaster=auto",
      `ControlPath=${this.#dir}/ssh`,
      "ControlPersist=600",
      "ConnectTimeout=120",
    ];
    return ["ssh", "-F", "none", "-i", this.#lab.sshKey, ...options.map((one) => `-o${one}`), `root@${this.address}`];
  }
}

/** Gives a container WireGuard, which this machine's kernel may lack. `tri cluster` requires it at a lab's addresses. */
export async function provideWireguard(machine: TestMachine): Promise<void> {
  await machine.put(join(import.meta.dirname, "userspace-wireguard/ip"), "/usr/local/sbin/ip");
  await machine.ok("chmod +x /usr/local/sbin/ip && dpkg --install /srv/packages/wireguard-go.deb");
}
