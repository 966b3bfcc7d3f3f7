import { once } from "node:events";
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
        expectThat(!(await isReachable(host)), `${host.name} can be reached`);
      },
      heal: () => host.reconnect(),
      verifyAfter: async () => expectThat((await host.state()).attached, `${host.name} is not attached`),
    };
  },
};

async function wasRestarted(host: Host, before: string): Promise<void> {
  const { running, startedAt } = await host.state();
  expectThat(running && startedAt !== before, `${host.name} was not restarted`);
}

/** Probe timeout. A healthy machine responds well within it. */
const RESPONSE_MS = 1_000;

/** Returns whether a machine accepts a connection. */
function isReachable({ address, machine: { role } }: Host): Promise<boolean> {
  const socket = connect({ host: address, port: role === "server" ? 6443 : 10_250 });
  return once(socket, "connect", { signal: AbortSignal.timeout(RESPONSE_MS) })
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
