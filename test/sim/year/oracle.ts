/** What must hold on each day. It reads the models and the alerts, and none of the product's rules. */
import type { Cluster } from "./cluster.ts";
import type { Project } from "./project.ts";
import type { Credential, Reports } from "./reports.ts";
import { DAY, HOUR } from "./units.ts";

/** How long each cause may last without an alert. Only a verification finds the last two: weekly, or two days late. */
const SILENT_MS = { bucket: 3 * HOUR, backup: DAY + 3 * HOUR, damage: 10 * DAY, room: 10 * DAY };
/** The manual promises 30 days. */
const NOTICE_MS = 29 * DAY;
/** A month of daily releases and daily backups, and the week in which the bucket prunes nothing. */
const MAX_SNAPSHOTS = 80;
/** Ten revisions, the image that awaits its deploy, and the one that the last release has replaced. */
const MAX_IMAGES = 12;

const violation = (rule: string, detail: string): Error => new Error(`${rule}: ${detail}`);

export class Oracle {
  private readonly cluster: Cluster;
  private readonly reports: Reports;
  /** By project, since when its restore has lacked room. */
  private readonly lacksRoomSince = new Map<string, number>();
  /** When something last justified an alert. */
  private troubledAt = -Infinity;

  constructor(cluster: Cluster, reports: Reports) {
    this.cluster = cluster;
    this.reports = reports;
  }

  async check(credentials: readonly Credential[]): Promise<void> {
    for (const credential of credentials) this.checkCredential(credential);
    for (const project of this.cluster.projects) {
      await this.checkRestore(project);
      this.checkStorage(project);
    }
    this.checkAlertsEnd();
  }

  private checkCredential({ expiresAt, name }: Credential): void {
    const leftMs = expiresAt - this.cluster.now;
    if (leftMs <= NOTICE_MS + 2 * DAY) this.troubledAt = this.cluster.now;
    const isAnnounced = this.reports.alerts.some(({ id, type }) => type === "CredentialExpiring" && id.endsWith(name));
    if (leftMs <= NOTICE_MS && !isAnnounced)
      throw violation("no expiry without notice", `${name} ends in ${Math.round(leftMs / DAY)} days, without an alert`);
  }

  private async checkRestore(project: Project): Promise<void> {
    const { bucketFailsSince, now } = this.cluster;
    const [newest] = project.snapshots;
    const explain = (cause: keyof typeof SILENT_MS, since: number | undefined, ...types: string[]): void => {
      if (since === undefined) return;
      if (cause !== "backup") this.troubledAt = now;
      // The alerts of the repository are those of the cluster.
      const isSaid = this.reports.alerts.some(
        ({ namespace, type }) => types.includes(type) && (namespace === project.name || cause === "bucket"),
      );
      if (!isSaid && now - since > SILENT_MS[cause])
        throw violation("a restore works, or an alert says why not", `${project.name} has a problem: ${cause}`);
    };
    explain("bucket", bucketFailsSince, "BackupFailed", "BackupLate");
    explain(
      "backup",
      newest?.at ?? Date.parse(project.object.metadata.creationTimestamp!),
      "BackupFailed",
      "BackupLate",
    );
    explain("damage", project.damagedAt, "BackupVerificationFailed", "BackupUnverified");
    explain("room", await this.tryRoom(project), "BackupUnverified");
  }

  /** Returns since when the restore of a project has lacked room. Throws if it fails although the disk could take it. */
  private async tryRoom(project: Project): Promise<number | undefined> {
    const home = this.cluster.homeOf(project);
    const bytes = project.snapshots[0]?.bytes ?? 0;
    if (await home.duplicate().makeRoom(bytes, "restore")) return void this.lacksRoomSince.delete(project.name);
    if (home.protectedBytes + bytes + home.reserve <= home.diskBytes)
      throw violation("garbage gives way", `the restore of ${project.name} finds no room on ${home.name}`);
    if (!this.lacksRoomSince.has(project.name)) this.lacksRoomSince.set(project.name, this.cluster.now);
    return this.lacksRoomSince.get(project.name);
  }

  private checkStorage({ backups, heldImages, name, snapshots }: Project): void {
    for (const { images, name: machine } of this.cluster.machines) {
      const lost = heldImages.find((one) => !images.has(one));
      if (lost !== undefined) throw violation("nothing needed is deleted", `${machine} lacks ${lost}`);
      const count = [...images.keys()].filter((one) => one.startsWith(`${name}.`)).length;
      if (count > MAX_IMAGES) throw violation("nothing grows with time", `${machine} has ${count} images of ${name}`);
    }
    if (Math.max(snapshots.length, backups.length) > MAX_SNAPSHOTS)
      throw violation(
        "nothing grows with time",
        `${name} has ${snapshots.length} snapshots, ${backups.length} backups`,
      );
  }

  /** A disk that is short, and a verification that lacks memory, have their alerts for as long as that lasts. */
  private checkAlertsEnd(): void {
    const groundless = this.reports.alerts.find(({ type }) => !["BackupUnverified", "DiskFilling"].includes(type));
    if (groundless !== undefined && this.cluster.now - this.troubledAt > 2 * DAY)
      throw violation("alerts end with their cause", groundless.summary);
  }
}
