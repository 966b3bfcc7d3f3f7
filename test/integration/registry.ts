// A private image registry with TLS, for tests: Debian's docker-registry.
import { type ChildProcess, spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { localCtrFlags } from "@trireme/machine";
import { createCa, issue } from "@trireme/pki";
import type { NodeHost } from "./node-host.ts";

/** User and password of the registry, and the password's bcrypt hash. */
const USER = "robot";
const PASSWORD = "s3cret";
const HASH = "$2b$04$AbL/Hbn0o5yRODCFG19CH.UboATGNMMhMKd43P237Ta/ohzieqvaq";

export class PrivateRegistry {
  /** Host and port. */
  readonly address: string;
  /** PEM certificate of the CA that signed the registry's certificate. */
  readonly ca: string;
  private readonly dir: string;
  private readonly process: ChildProcess;
  private readonly ended: Promise<unknown>;

  private constructor(address: string, ca: string, dir: string, netns: string | undefined) {
    this.address = address;
    this.ca = ca;
    this.dir = dir;
    const serve = ["docker-registry", "serve", join(dir, "config.json")];
    const enter = netns === undefined ? [] : ["nsenter", `--net=/run/netns/${netns}`];
    this.process = spawn("env", [...enter, ...serve], { stdio: "ignore" });
    this.ended = new Promise((resolve) => this.process.once("exit", resolve));
  }

  /**
   * Starts a registry on an address of this machine, or of one of its network namespaces. Resolves once it accepts connections.
   */
  static async start(ip: string, port: number, netns?: string): Promise<PrivateRegistry> {
    const dir = mkdtempSync("/tmp/registry-");
    const ca = await createCa("test registry");
    const pair = await issue({ ca, cn: "registry", sans: [ip], server: true });
    const path = (name: string, content: string): string => {
      writeFileSync(join(dir, name), content);
      return join(dir, name);
    };
    mkdirSync(join(dir, "data"));
    // JSON is valid YAML.
    const config = {
      version: 0.1,
      storage: { filesystem: { rootdirectory: join(dir, "data") } },
      http: {
        addr: `${ip}:${port}`,
        tls: { certificate: path("tls.crt", pair.cert), key: path("tls.key", pair.key) },
      },
      auth: { htpasswd: { realm: "test", path: path("htpasswd", `${USER}:${HASH}\n`) } },
    };
    path("ca.crt", ca.cert);
    path("config.json", JSON.stringify(config));
    const registry = new PrivateRegistry(`${ip}:${port}`, ca.cert, dir, netns);
    for (let attempt = 0; !(await accepts(ip, port)); attempt++) {
      if (attempt > 200) throw new Error("docker-registry did not start listening");
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    return registry;
  }

  /**
   * Tags and pushes a host's image with that host's `ctr`, then removes the local tag. Returns the pushed reference.
   */
  async push(ctr: (...args: string[]) => unknown, image: string, path: string): Promise<string> {
    const name = `${this.address}/${path}`;
    await ctr("images", "tag", "--force", image, name);
    const access = ["--tlscacert", join(this.dir, "ca.crt"), "--user", `${USER}:${PASSWORD}`];
    await ctr("images", "push", ...localCtrFlags(), ...access, name);
    await ctr("images", "rm", name);
    return name;
  }

  /** Configures the host's containerd for this registry, without the agent. */
  trust(host: NodeHost): void {
    const certs = `${host.dir}/containerd/certs.d/${this.address}`;
    mkdirSync(certs, { recursive: true });
    const ca = join(this.dir, "ca.crt");
    writeFileSync(`${certs}/hosts.toml`, `server = "https://${this.address}"\nca = "${ca}"\n[host]\n`);
  }

  get credentials(): { readonly username: string; readonly password: string } {
    return { username: USER, password: PASSWORD };
  }

  /** The content of a `.dockerconfigjson` with credentials for this registry. */
  dockerConfig(password = PASSWORD): string {
    const auth = Buffer.from(`${USER}:${password}`).toString("base64");
    return JSON.stringify({ auths: { [`https://${this.address}`]: { auth } } });
  }

  /** Stops the registry and deletes its data. Idempotent. */
  async stop(): Promise<void> {
    this.process.kill("SIGKILL");
    await this.ended;
    rmSync(this.dir, { recursive: true, force: true });
  }
}

/** A registry without TLS that sends each manifest at one byte per second. */
export class StalledRegistry {
  /** The number of downloads in progress. */
  pulls = 0;
  private readonly server = createServer(({ method, url = "" }, response) => {
    response.writeHead(200, {
      "content-type": "application/vnd.oci.image.manifest.v1+json",
      "content-length": 100_000,
      "docker-content-digest": `sha256:${hash("sha256", url)}`,
    });
    if (method === "HEAD") return void response.end();
    this.pulls += 1;
    const timer = setInterval(() => response.write(" "), 1000);
    response.once("close", () => {
      this.pulls -= 1;
      clearInterval(timer);
    });
  });

  static async start(ip: string): Promise<StalledRegistry> {
    const registry = new StalledRegistry();
    await once(registry.server.listen(0, ip), "listening");
    return registry;
  }

  /** Host and port. */
  get address(): string {
    const { address, port } = this.server.address() as AddressInfo;
    return `${address}:${port}`;
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }
}

function accepts(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port }, () => resolve(true));
    socket.on("connect", () => socket.destroy());
    socket.on("error", () => resolve(false));
  });
}
