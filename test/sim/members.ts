import { ClusterClient, MaintenanceClient, type MemberListResponse } from "@trireme/proto/etcdserverpb/rpc";
import { call, clientOf, sleep, withTimeout } from "./calls.ts";
import type { Coverage } from "./coverage.ts";
import type { Machine } from "./machine.ts";
import type { Scenario } from "./scenario.ts";
import type { World } from "./world/world.ts";

const TIMEOUT_MS = 8000;

/** The cluster size stays within these limits. */
const MAX_MEMBERS = 6;
const MIN_MEMBERS = 3;

/** Adds, promotes and removes members during the run. */
export class Members {
  private readonly world: World;
  private readonly coverage: Coverage;
  private readonly machines: () => readonly Machine[];
  /** Creates a machine that joins the cluster. */
  private readonly join: (number: number) => Machine;
  /** Probability that a promotion is requested. */
  private readonly promotionRate: number;
  private next: number;
  stopped = false;

  constructor(options: {
    readonly world: World;
    readonly coverage: Coverage;
    readonly machines: () => readonly Machine[];
    readonly join: (number: number) => Machine;
    readonly scenario: Scenario;
  }) {
    this.world = options.world;
    this.coverage = options.coverage;
    this.machines = options.machines;
    this.join = options.join;
    this.promotionRate = options.scenario.promotionRate;
    this.next = options.scenario.initialSize + 1;
  }

  async run(): Promise<void> {
    const { workload } = this.world.random;
    // Membership changes are rejected until members have been connected for some time.
    await sleep(4000);
    while (!this.stopped) {
      await sleep(500 + workload.next() * 3000);
      const machine = this.any();
      if (machine === undefined) continue;
      const belonging = this.machines().filter(({ removed }) => !removed).length;
      const dice = workload.next();
      if (dice < 0.45 && belonging < MAX_MEMBERS) await this.add(machine);
      else if (dice < 0.75 && belonging > MIN_MEMBERS) await this.remove(machine);
      else await this.promoteAny(machine);
      // Two concurrent changes: one has to wait for the other.
      if (workload.next() < 0.4) {
        const other = belonging < MAX_MEMBERS ? this.add(machine) : this.remove(machine);
        await Promise.all([other, this.promoteAny(machine)]);
      }
    }
  }

  private any(): Machine | undefined {
    const awake = this.machines().filter(({ isRunning }) => isRunning);
    return awake[this.world.random.workload.int(0, awake.length - 1)];
  }

  private async add(machine: Machine): Promise<void> {
    const number = this.next++;
    const joiner = this.join(number);
    const isLearner = this.world.random.workload.next() < 0.8;
    const request = { peerURLs: [joiner.peerUrl], isLearner };
    const answer = await call((done) =>
      clientOf(ClusterClient, machine).memberAdd(request, ...withTimeout(TIMEOUT_MS), done),
    );
    if (answer.error === undefined) this.coverage.add("members added");
    // Start even after an error, since the add may have succeeded. If it did not, the member keeps waiting.
    joiner.start();
  }

  private async promoteAny(machine: Machine): Promise<void> {
    if (this.world.random.workload.next() >= this.promotionRate) return;
    const list = await call<MemberListResponse>((done) =>
      clientOf(ClusterClient, machine).memberList({ linearizable: false }, ...withTimeout(TIMEOUT_MS), done),
    );
    const learner = list.error === undefined ? list.response.members.find((each) => each.isLearner) : undefined;
    if (learner === undefined) return;
    const answer = await call((done) =>
      clientOf(ClusterClient, machine).memberPromote({ ID: learner.ID }, ...withTimeout(TIMEOUT_MS), done),
    );
    if (answer.error === undefined) this.coverage.add("learners promoted");
  }

  private async remove(machine: Machine): Promise<void> {
    const { workload } = this.world.random;
    const list = await call<MemberListResponse>((done) =>
      clientOf(ClusterClient, machine).memberList({ linearizable: false }, ...withTimeout(TIMEOUT_MS), done),
    );
    if (list.error !== undefined || list.response.members.length <= MIN_MEMBERS) return;
    const { members } = list.response;
    // Sometimes remove the leader, which has to transfer leadership first.
    const leader = this.machines().find((each) => each.isLeader);
    const one = workload.next() < 0.3 ? members.find(({ ID }) => ID === leader?.id) : undefined;
    const ID = (one ?? members[workload.int(0, members.length - 1)]!).ID;
    const answer = await call((done) =>
      clientOf(ClusterClient, machine).memberRemove({ ID }, ...withTimeout(TIMEOUT_MS), done),
    );
    if (answer.error === undefined) this.coverage.add("members removed");
  }

  /** Transfers leadership to another member. */
  async moveLeader(): Promise<void> {
    const leader = this.machines().find(({ isLeader, isRunning }) => isLeader && isRunning);
    const others = this.machines().filter((each) => each !== leader && each.app !== undefined);
    const target = others[this.world.random.faults.int(0, others.length - 1)];
    if (leader === undefined || target === undefined) return;
    const request = { targetID: target.id };
    const answer = await call((done) =>
      clientOf(MaintenanceClient, leader).moveLeader(request, ...withTimeout(TIMEOUT_MS), done),
    );
    if (answer.error === undefined) this.coverage.add("leadership transfers");
  }

  /** Makes a member write a snapshot and trim its log. */
  async defragment(machine: Machine): Promise<void> {
    await call((done) => clientOf(MaintenanceClient, machine).defragment({}, ...withTimeout(TIMEOUT_MS), done));
  }
}
