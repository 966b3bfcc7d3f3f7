import { KVClient, LeaseClient, type LeaseGrantResponse } from "@trireme/proto/etcdserverpb/rpc";
import { LeasePromises } from "../guarantees/lease-promises.ts";
import { putRequest } from "../guarantees/requests.ts";
import { must } from "../guarantees/violation.ts";
import { call, clientOf, sleep, withTimeout } from "./calls.ts";
import type { Coverage } from "./coverage.ts";
import type { Machine } from "./machine.ts";
import type { Oracle } from "./oracle.ts";
import type { World } from "./world/world.ts";

const TIMEOUT_MS = 4000;

/** Longer than a leader election usually takes. */
const TTL_SECONDS = 3;

/** The highest clock rate of any machine. */
export const MAX_CLOCK_RATE = 1.1;

/** Lease holders: each renews a lease for a while, then revokes it or lets it expire. Checks T1. */
export class LeaseHolders {
  private readonly world: World;
  private readonly coverage: Coverage;
  private readonly machines: () => readonly Machine[];
  private readonly promises = new LeasePromises<bigint>(MAX_CLOCK_RATE);
  private readonly revoked = new Set<bigint>();
  private readonly ended = new Set<bigint>();
  private nextId = 1000n;
  stopped = false;

  constructor(options: {
    readonly world: World;
    readonly oracle: Oracle;
    readonly coverage: Coverage;
    readonly machines: () => readonly Machine[];
  }) {
    this.world = options.world;
    this.coverage = options.coverage;
    this.machines = options.machines;
    options.oracle.onFirstApplied = (command, outcome) => {
      if (command.type === "leaseRevoke" && outcome.error === undefined) this.leaseEnded(command.id);
    };
  }

  private leaseEnded(id: bigint): void {
    this.ended.add(id);
    if (this.revoked.has(id)) return;
    this.coverage.add("leases expired");
    const early = this.promises.earlyMs(id, this.world.now);
    must(early <= 0, `T1: lease ${id} expired ${early} ms early`);
  }

  async run(): Promise<void> {
    const { workload } = this.world.random;
    while (!this.stopped) {
      await sleep(200 + workload.next() * 1000);
      const machine = this.any();
      if (machine !== undefined) await this.hold(machine);
    }
  }

  private any(): Machine | undefined {
    const up = this.machines().filter((machine) => machine.host.up);
    return up[this.world.random.workload.int(0, up.length - 1)];
  }

  private async hold(machine: Machine): Promise<void> {
    const { workload } = this.world.random;
    const id = this.nextId++;
    const sentAt = this.world.now;
    const request = { ID: id, TTL: BigInt(TTL_SECONDS) };
    const granted = await call<LeaseGrantResponse>((done) =>
      clientOf(LeaseClient, machine).leaseGrant(request, ...withTimeout(TIMEOUT_MS), done),
    );
    if (granted.error !== undefined) return;
    this.coverage.add("leases granted");
    this.promises.add(id, sentAt, Number(granted.response.TTL));
    const put = putRequest(`l${id}`, `${id}`, id);
    await call((done) => clientOf(KVClient, machine).put(put, ...withTimeout(TIMEOUT_MS), done));
    for (let times = workload.int(0, 8); times > 0 && !this.stopped; times--) {
      await sleep(300 + workload.next() * 1500);
      await this.renew(id);
      if (this.ended.has(id)) return;
    }
    if (workload.next() < 0.3) await this.revoke(id);
  }

  private async renew(id: bigint): Promise<void> {
    const machine = this.any();
    if (machine === undefined) return;
    const stream = clientOf(LeaseClient, machine).leaseKeepAlive();
    const sentAt = this.world.now;
    const hadEnded = this.ended.has(id);
    const answered = new Promise<void>((resolve) => {
      stream.on("data", ({ TTL }: { TTL: bigint }) => {
        if (TTL > 0n) {
          must(!hadEnded, `T1: lease ${id} was renewed after it had ended (B19)`);
          this.coverage.add("leases renewed");
          this.promises.add(id, sentAt, Number(TTL));
        } else {
          must(this.ended.has(id), `T1: lease ${id} has not ended, but was reported as not found`);
        }
        resolve();
      });
      stream.on("error", () => resolve());
      stream.on("end", () => resolve());
    });
    stream.write({ ID: id });
    await Promise.race([answered, sleep(3000)]);
    stream.cancel();
  }

  private async revoke(id: bigint): Promise<void> {
    const machine = this.any();
    if (machine === undefined) return;
    this.revoked.add(id);
    await call((done) => clientOf(LeaseClient, machine).leaseRevoke({ ID: id }, ...withTimeout(TIMEOUT_MS), done));
  }

  /** L1, T1: checks that all leases have expired after renewals stopped. */
  checkEnded(oracle: Oracle): void {
    must(oracle.model.leaseCount === 0, `T1: ${oracle.model.leaseCount} leases did not expire`);
  }
}
