import type { Alert } from "@trireme/api";
import { createPrng, sleepOn } from "@trireme/base";
import { VirtualTime } from "@trireme/simulator";
import type { PlaySeed } from "../control/run-seed.ts";
import { pick } from "../control/scenario.ts";
import { Cluster, type Context } from "./cluster.ts";
import { Oracle } from "./oracle.ts";
import { type Credential, Reports } from "./reports.ts";
import { DAY, GIB, HOUR } from "./units.ts";

const START = Date.UTC(2027, 0, 1);
const DAYS = 400;
const VALID_MS = { admin: 365 * DAY, ci: 180 * DAY };
/** The operator reacts to each alert after a time up to this, which may exceed the notice of an expiry. */
const MAX_REACTION_DAYS = 45;
/** The hours of the day. An image awaits its deploy across some checks of the disk. */
const AT = { push: 9, deploy: 14, operator: 16 };

export const playSeed: PlaySeed = (seed, { advance, coverage, note }) => {
  const clock = new VirtualTime(START);
  const stamp = (): string => `day ${((clock.now() - START) / DAY).toFixed(2)}`;
  const year = new Year({
    clock,
    prng: createPrng(seed),
    note: (line) => note(`${stamp()} ${line}`),
    count: (what) => coverage.add(what),
  });
  return advance(clock, year.play());
};

/** The scenario of one seed. */
class Year {
  private readonly context: Context;
  private readonly cluster: Cluster;
  private readonly reports: Reports;
  private readonly oracle: Oracle;
  private credentials: Credential[];
  /** By namespace and id, when the operator reacts to each present alert. */
  private reactions = new Map<string, number>();

  constructor(context: Context) {
    this.context = context;
    this.cluster = new Cluster(context);
    this.reports = new Reports(this.cluster);
    this.oracle = new Oracle(this.cluster, this.reports);
    this.credentials = [this.issue("admin"), this.issue("ci")];
  }

  async play(): Promise<void> {
    const { cluster, context } = this;
    const { clock, note, prng } = context;
    const outageHour = 24 * prng.int(5, DAYS - 30) + prng.int(0, 23);
    const damageHour = 24 * prng.int(5, DAYS - 30) + prng.int(0, 23);
    const oracleHour = prng.int(0, 23);
    for (let hour = 0; hour < 24 * DAYS; hour++) {
      if (hour === outageHour) cluster.bucketFailsSince = clock.now();
      if (hour === outageHour + 7 * 24) cluster.bucketFailsSince = undefined;
      if (hour === damageHour) pick(prng, cluster.projects).damagedAt = clock.now();
      if (hour === outageHour || hour === damageHour) note(`FAULT: ${hour === outageHour ? "outage" : "damage"}`);
      if (prng.int(1, 100) === 1) this.reports.changeLeader();
      await this.actAsUsers(hour % 24);
      await cluster.work();
      this.reports.update(this.credentials, clock.now() + HOUR);
      this.noteAlerts();
      if (hour % 24 === oracleHour) await this.oracle.check(this.credentials);
      await sleepOn(clock, HOUR);
    }
  }

  private async actAsUsers(hour: number): Promise<void> {
    const { cluster } = this;
    const { count, prng } = this.context;
    if (hour === AT.operator) return this.operate();
    for (const project of cluster.projects) {
      if (hour === 0) project.grow();
      if (hour === AT.push && this.isValid("ci")) await cluster.push(project);
      if (hour !== AT.deploy) continue;
      // A release with a new image takes a backup first.
      const isReleased = this.isValid("ci") && project.awaitedImage !== undefined && (await cluster.backUp(project));
      if (isReleased) project.deploy();
      count(isReleased ? "releases" : "releases refused");
      if (isReleased && this.isValid("admin") && prng.int(1, 40) === 1) await cluster.restore(project);
    }
  }

  private async operate(): Promise<void> {
    const { count, note } = this.context;
    if (!this.isValid("admin") || !this.isValid("ci")) count("days with an expired credential");
    for (const alert of this.reports.alerts) {
      const key = keyOf(alert);
      if (this.reactions.get(key)! > this.cluster.now) continue;
      note(`USER: reacts to ${key}`);
      this.reactions.set(key, this.drawReaction());
      await this.repair(alert);
    }
  }

  /** Does what an alert advises. Only the provider can repair the bucket. */
  private async repair({ id, namespace, type }: Alert & { readonly namespace: string }): Promise<void> {
    const { cluster } = this;
    const project = cluster.projects.find(({ name }) => name === namespace);
    if (type === "CredentialExpiring") {
      this.credentials = this.credentials.map((one) => (id.endsWith(one.name) ? this.issue(one.name) : one));
      this.context.count("credentials renewed");
    } else if (type === "DiskFilling") cluster.machines.find(({ name }) => id.endsWith(name))!.diskBytes += 4 * GIB;
    else if (project !== undefined && id === "backups/verification") {
      if (type === "BackupVerificationFailed") project.damagedAt = undefined;
      if (project.clones[0]?.status?.message === "no room") cluster.homeOf(project).diskBytes += 4 * GIB;
      await cluster.verify(project);
    }
  }

  private noteAlerts(): void {
    const { count, note } = this.context;
    const { alerts } = this.reports;
    const before = this.reactions;
    this.reactions = new Map(alerts.map((one) => [keyOf(one), before.get(keyOf(one)) ?? this.drawReaction()]));
    for (const alert of alerts.filter((one) => !before.has(keyOf(one)))) {
      note(`ALERT ${keyOf(alert)}: ${alert.summary}: ${alert.reason}`);
      count("alerts");
    }
    for (const key of before.keys()) if (!this.reactions.has(key)) note(`ended ${key}`);
  }

  private drawReaction(): number {
    return this.cluster.now + this.context.prng.int(0, MAX_REACTION_DAYS) * DAY;
  }

  private issue(name: Credential["name"]): Credential {
    return { name, issuedAt: this.cluster.now, expiresAt: this.cluster.now + VALID_MS[name] };
  }

  private isValid(name: Credential["name"]): boolean {
    return this.credentials.some((one) => one.name === name && one.expiresAt > this.cluster.now);
  }
}

const keyOf = ({ id, namespace }: { id: string; namespace: string }): string => `${namespace}/${id}`;
