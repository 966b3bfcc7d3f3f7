/** Causes and ends the faults of a round, with the commands of a user wherever they exist. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { sleep } from "@trireme/base";
import { CLUSTER, tri, triOk } from "../e2e/cluster.ts";
import { expectThat, must } from "../e2e/process.ts";
import { type Fault, type FaultKind, HOSTS } from "./plan.ts";

/** Ends a fault. */
type End = () => Promise<unknown>;

const host = (...words: string[]): Promise<string> => triOk("host", ...words);
export const dirOf = (name: string): string => `/var/lib/trireme/${CLUSTER}/hosts/${name}`;

/** The age of an old disk image. The cluster writes several times in each second. */
const IMAGE_AGE_MS = 3_000;

/** The exit code for a host that has started, but whose damaged store cannot replace itself yet. */
const STORE_WAITS = 6;

const FAULTS: Readonly<Record<FaultKind, (fault: Fault) => Promise<End>>> = {
  "power cut": (fault) => cutPower(fault.host),
  blackout: () => cutPower(...HOSTS),
  freeze: (fault) => until("thaw", "freeze", fault.host),
  cut: (fault) => until("heal", "cut", fault.host),
  "one-way partition": (fault) => until("heal", "cut", fault.host, "--from", fault.peer),
  async partition(fault) {
    await host("cut", fault.host, "--from", fault.peer);
    await host("cut", fault.peer, "--from", fault.host);
    return () => host("heal", fault.host, fault.peer);
  },
  "packet loss": (fault) => until("heal", "cut", fault.host, "--loss", "30"),
  "stalled disk": (fault) => until("heal", "stall", fault.host),
  "full disk": (fault) => until("heal", "fill", fault.host),
  "wrong clock": (fault) => until("heal", "skew", fault.host, "40d", ...(fault.delayMs % 2 === 0 ? [] : ["--behind"])),
  async "frozen NATS"(fault) {
    const { pid } = JSON.parse(readFileSync(`${dirOf(fault.host)}/run/nats.pid`, "utf8")) as { pid: number };
    process.kill(pid, "SIGSTOP");
    return () => host("thaw", fault.host);
  },
  "flipped bit": (fault) => whileOff(fault.host, () => host("corrupt", fault.host)),
  "empty store": (fault) => whileOff(fault.host, () => must("rm", ["-r", `${dirOf(fault.host)}/store`])),
  async "old disk image"(fault) {
    const store = `${dirOf(fault.host)}/store`;
    const image = mkdtempSync(`${tmpdir()}/trireme-chaos-`);
    try {
      await host("freeze", fault.host);
      await must("cp", ["-aT", store, image]);
      await host("thaw", fault.host);
      await sleep(IMAGE_AGE_MS);
      return await whileOff(fault.host, () =>
        must("sh", ["-ec", 'rm -r "$0"; cp -aT "$1" "$0"; sync -f "$0"', store, image]),
      );
    } finally {
      rmSync(image, { recursive: true });
    }
  },
};

export function inject(fault: Fault): Promise<End> {
  return FAULTS[fault.kind](fault);
}

async function until(end: string, begin: string, name: string, ...options: string[]): Promise<End> {
  await host(begin, name, ...options);
  return () => host(end, name);
}

async function cutPower(...names: string[]): Promise<End> {
  await host("kill", ...names);
  return async () => {
    const { code, stderr } = await tri(["host", "start", ...names]);
    expectThat(code === 0 || code === STORE_WAITS, `tri host start exited with ${code}: ${stderr}`);
  };
}

/** Damages a host between a power cut and its next start. Only Trireme can end this fault. */
async function whileOff(name: string, damage: () => Promise<unknown>): Promise<End> {
  const start = await cutPower(name);
  await damage();
  await start();
  return async () => {};
}
