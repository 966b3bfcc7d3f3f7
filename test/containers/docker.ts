/** `node test/containers/docker.ts COMMAND...` runs a command with the engine of {@link startDocker}. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { must } from "../e2e/process.ts";
import { ROOT } from "../runner/files.ts";
import { BASE_IMAGE } from "./base/images.ts";
import { startPrivateEngine } from "./engine.ts";

const MAX_ENGINES = 16;
/** Each engine publishes its own range of ports, above those that the kernel assigns. */
const PORTS = { first: 61_000, perEngine: 250 };
const SLOW = { timeoutMs: 300_000 };
const CACHE = join(ROOT, ".tools/images/test-base");

/** Returns the command that builds the base image from Debian's packages, unless it is up to date. */
export function baseImageBuilder(): [string, ...string[]] {
  mkdirSync(CACHE, { recursive: true });
  const builder = [process.execPath, join(ROOT, "deploy/images/build-folder.ts")];
  return ["flock", join(CACHE, "lock"), ...builder, join(import.meta.dirname, "base"), CACHE];
}

/** An engine for Testcontainers and the driver docker. Disposing it removes all its containers and images. */
export interface Docker extends AsyncDisposable {
  /** The variables that select the engine and the base image. Set them before the first use of Testcontainers. */
  readonly env: Readonly<Record<string, string>>;
}

/**
 * Starts a private engine that needs no registry. As with a usual engine, published ports are on this machine's
 * addresses, and this machine can reach containers. Containers have no route beyond this machine. Needs root.
 */
export async function startDocker(): Promise<Docker> {
  await using cleanup = new AsyncDisposableStack();
  const index = await lockIndex(cleanup);
  const dir = `/var/lib/trireme-engine${index}`;
  // A /20 of the range for test networks (RFC 2544): the link to this machine, the default bridge, and other networks.
  const subnet = (offset: number): string => `198.19.${16 * index + offset}`;
  const firstPort = PORTS.first + index * PORTS.perEngine;
  const settings = {
    bridge: "",
    bip: `${subnet(1)}.1/24`,
    "default-address-pools": [{ base: `${subnet(8)}.0/21`, size: 24 }],
    "ip-forward": true,
    "userland-proxy": true,
    "userland-proxy-path": `${dir}/proxy`,
    runtimes: { bounded: { path: join(import.meta.dirname, "runc.sh") } },
    "default-runtime": "bounded",
  };
  const link = `trireme-eng${index}`;
  const outer = `nsenter --net=${dir}/outer-network`;
  const setup = [
    `printf "#!/bin/sh\\nexec ${outer} docker-proxy \\"\\$@\\"\\n" >${dir}/proxy`,
    `chmod +x ${dir}/proxy`,
    `echo ${firstPort} ${firstPort + PORTS.perEngine - 1} >/proc/sys/net/ipv4/ip_local_port_range`,
    // The kernel deletes the link of an earlier engine with a delay.
    `${outer} ip link del ${link} 2>/dev/null || true`,
    `${outer} ip link add ${link} up type veth peer name outer netns $$`,
    `ip address add ${subnet(0)}.2/30 dev outer`,
    "ip link set outer up",
    `${outer} ip address add ${subnet(0)}.1/30 dev ${link}`,
    `${outer} ip route add ${subnet(0)}.0/20 via ${subnet(0)}.2`,
  ];
  const engine = await startPrivateEngine(dir, settings, setup.join("; "));
  cleanup.defer(() => engine.stop());
  const env = {
    DOCKER_HOST: engine.url,
    TRIREME_BASE_IMAGE: BASE_IMAGE,
    TRIREME_OFFLINE: "1",
    // The image of Ryuk, the reaper of Testcontainers, is in a registry.
    TESTCONTAINERS_RYUK_DISABLED: "true",
    // Otherwise Testcontainers would use the bridge's gateway if this process runs in a container.
    TESTCONTAINERS_HOST_OVERRIDE: "127.0.0.1",
  };
  const [builder, ...args] = baseImageBuilder();
  await must(builder, args, SLOW);
  await must("docker", ["load", "--input", join(CACHE, "images.tar")], { ...SLOW, env });
  const owned = cleanup.move();
  return { env, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

/** Returns the lowest index that no other engine has. The lock is an abstract socket, which ends with this process. */
async function lockIndex(cleanup: AsyncDisposableStack): Promise<number> {
  for (let index = 0; index < MAX_ENGINES; index++) {
    try {
      const lock = createServer().listen(`\0trireme-engine${index}`).unref();
      await once(lock, "listening");
      cleanup.use(lock);
      return index;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    }
  }
  throw new Error(`${MAX_ENGINES} test engines are already running`);
}

if (import.meta.main) {
  await using docker = await startDocker();
  const [command = "bash", ...args] = process.argv.slice(2);
  const child = spawn(command, args, { stdio: "inherit", env: { ...process.env, ...docker.env } });
  process.exitCode = ((await once(child, "exit"))[0] as number | null) ?? 1;
}
