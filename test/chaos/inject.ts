import { connect } from "node:net";
import { expectThat, within } from "../e2e/process.ts";
import type { Action, Fault, Target } from "./faults.ts";
import type { Host } from "./machines.ts";

/** The machines that a fault affects. */
export type Roles = Readonly<Record<Target, Host>>;

/** One injected failure, with checks that it happened. */
interface ActiveFailure {
  readonly what: string;
  /** Throws unless the failure is active. */
  verify(): Promise<void>;
  heal(): Promise<unknown>;
  /** Throws unless there is evidence that the failure occurred, e.g. a new start time. */
  verifyAfter(): Promise<void>;
}

/** Timeout for an injected failure to take effect. A loaded Docker engine may be slow. */
const ACTIVE_MS = 60_000;
const noop = (): Promise<void> => Promise.resolve();

/** Injects all failures of a fault at once, and verifies each. */
export async function injectFault({ failures }: Fault, roles: Roles): Promise<{ what: string; heal(): Promise<void> }> {
  const active = await Promise.all(failures.map(({ action, target }) => ACTIONS[action](roles[target])));
  await Promise.all(active.map(({ what, verify }) => within(ACTIVE_MS, what, verify)));
  return {
    what: active.map(({ what }) => what).join(", "),
    async heal() {
      await Promise.all(active.map((one) => one.heal()));
      await Promise.all(active.map(({ what, verifyAfter }) => within(ACTIVE_MS, what, verifyAfter)));
    },
  };
}

const ACTIONS: Readonly<Record<Action, (host: Host) => Promise<ActiveFailure>>> = {
  async kill(host) {
    const { startedAt } = await host.state();
    await host.kill();
    return {
      what: `${host.name} killed`,
      verify: async () => expectThat(!(await host.state()).running, `${host.name} still runs`),
      heal: () => host.start(),
      verifyAfter: () => wasRestarted(host, startedAt),
    };
  },
  async pause(host) {
    await host.pause();
    return {
      what: `${host.name} paused`,
      verify: async () => {
        expectThat((await host.state()).paused, `${host.name} is not paused`);
        // The kernel of a paused machine still accepts connections, but no process reads from them.
        expectThat((await probe(host)) === "silent", `${host.name} responds`);
      },
      heal: () => host.unpause(),
      verifyAfter: noop,
    };
  },
  async restart(host) {
    const { startedAt } = await host.state();
    await host.restart();
    return {
      what: `${host.name} restarted`,
      verify: () => wasRestarted(host, startedAt),
      heal: noop,
      verifyAfter: noop,
    };
  },
  async disconnect(host) {
    await host.disconnect();
    return {
      what: `${host.name} disconnected`,
      verify: async () => {
        const { attached, running } = await host.state();
        expectThat(!attached && running, `${host.name} is still attached`);
        expectThat((await probe(host)) === "unreachable", `${host.name} can be reached`);
      },
      heal: () => host.reconnect(),
      verifyAfter: async () => expectThat((await host.state()).attached, `${host.name} is not attached`),
    };
  },
  async "kill-nats"(host) {
    const before = await natsPid(host);
    await host.exec("kill", "-KILL", before);
    return {
      what: `NATS on ${host.name} killed`,
      verify: async () => {
        const now = await natsPid(host);
        expectThat(now !== before, `${host.name} still has nats-server ${before}`);
        await host.exec("test", "-d", `/proc/${now}`);
      },
      heal: noop,
      verifyAfter: noop,
    };
  },
  async "pause-nats"(host) {
    const pid = await natsPid(host);
    await host.exec("kill", "-STOP", pid);
    const state = async (): Promise<string> => /\) (\w)/.exec(await host.exec("cat", `/proc/${pid}/stat`))?.[1] ?? "";
    return {
      what: `NATS on ${host.name} paused`,
      verify: async () => expectThat((await state()) === "T", `nats-server ${pid} of ${host.name} runs`),
      heal: () => host.exec("kill", "-CONT", pid),
      verifyAfter: async () => expectThat((await state()) !== "T", `nats-server ${pid} of ${host.name} is stopped`),
    };
  },
};

async function wasRestarted(host: Host, before: string): Promise<void> {
  const { running, startedAt } = await host.state();
  expectThat(running && startedAt !== before, `${host.name} was not restarted`);
}

async function natsPid(host: Host): Promise<string> {
  const { pid } = JSON.parse(await host.exec("cat", "/var/lib/trireme/host/run/nats.pid")) as { pid: number };
  return String(pid);
}

/** Probe timeout. A healthy machine responds well within it. */
const RESPONSE_MS = 1_000;

/** Sends invalid data to a machine's TLS port. A running machine rejects it at once. */
function probe({ address, machine: { role } }: Host): Promise<"responds" | "silent" | "unreachable"> {
  return new Promise((resolve) => {
    let connected = false;
    const socket = connect({ host: address, port: role === "server" ? 6443 : 10_250 }, () => {
      connected = true;
      socket.write("hello?\r\n\r\n");
    });
    const timer = setTimeout(() => socket.destroy(), RESPONSE_MS);
    const responded = (): void => resolve("responds");
    // An error before connecting means that the machine is unreachable. An error afterwards counts as a response.
    socket.once("data", responded).once("end", responded);
    socket.once("error", () => connected && responded());
    socket.once("close", () => {
      clearTimeout(timer);
      resolve(connected ? "silent" : "unreachable");
    });
  });
}
