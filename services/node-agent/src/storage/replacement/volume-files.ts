/** The files of a volume, for scripts. The agent's own process must not access those of a driver volume. */
import type { PersistentVolume } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { IMPORT_STAGING, isDriverVolume } from "@trireme/contracts";
import { type ConfinedMount, confined } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { type DriverMounts, LIFETIME, unlessStuck } from "../volumes/driver-mounts.ts";

const PROGRAMS = ["chmod", "chown", "cp", "du", "find", "mktemp", "rmdir", "stat", "sync"];
const FIRST_ENTRY = `find /live -mindepth 1 -maxdepth 1 ! -name lost+found ! -name ${IMPORT_STAGING} -print -quit`;
/** du exits with 1 if a file vanishes. */
const MEASURE = "stat -fc '%a %S' /live; du -sxB1 /live || :";
const TRY_OWNER = `dir=$(mktemp -d /live/.tri-XXXXXX); trap 'rmdir $dir' EXIT; chown 1:1 $dir`;
const RSYNC = "rsync -aHAXS --numeric-ids --delete --modify-window=-1 /other/ /live/";

/** A driver volume, or a local-path volume in a move between classes. */
export class VolumeFiles {
  private readonly volume: PersistentVolume;
  private readonly drivers: DriverMounts;
  private readonly signal: AbortSignal;

  constructor(volume: PersistentVolume, drivers: DriverMounts, signal: AbortSignal) {
    this.volume = volume;
    this.drivers = drivers;
    this.signal = signal;
  }

  /** Runs a script that sees only the volume as /live, and `other` as /other. */
  run(script: string, other?: string): Promise<string> {
    return this.confine(script, other === undefined ? [] : [{ source: other, target: "/other", isWritable: true }]);
  }

  async isEmpty(): Promise<boolean> {
    return (await this.run(FIRST_ENTRY)) === "";
  }

  /** Returns sizes in bytes. */
  async measure(): Promise<{ used: number; free: number }> {
    const [blocks, size, used] = ((await this.run(MEASURE)).match(/\d+/g) ?? []).map(Number);
    if (used === undefined) throw new TriremeError("InternalError", `failed to measure volume ${this.name}`);
    return { used, free: blocks! * size! };
  }

  /** Throws unless root can create files of any owner, which a rewrite does after it has deleted the old ones. */
  async checkWritable(): Promise<void> {
    await this.run(TRY_OWNER).catch((cause: TriremeError) => {
      if (cause.code !== "InternalError") throw cause;
      const reason = `root cannot write files with their owners to volume ${this.name} (NFS needs no_root_squash)`;
      throw new TriremeError("Invalid", `${reason}: ${cause.message}`, { cause });
    });
  }

  /** Makes the volume a copy of `source`. Until `isFinal`, files may change or vanish, and rsync exits with 23 or 24. */
  async copyFrom(source: VolumeFiles, isFinal: boolean): Promise<void> {
    // A write through a mapping need not change the times of its file.
    const script = isFinal ? `${RSYNC} --checksum` : `${RSYNC} || case $? in 23 | 24) ;; *) exit 1 ;; esac`;
    await source.use(this.signal, (path, signal) =>
      this.confine(`${script}; sync -f /live`, [{ source: path, target: "/other" }], ["rsync", "sync"], signal),
    );
  }

  private get name(): string | undefined {
    return this.volume.spec.claimRef?.name;
  }

  private use(signal: AbortSignal, work: (path: string, signal: AbortSignal) => Promise<string>): Promise<string> {
    const { drivers, volume } = this;
    return isDriverVolume(volume) ? drivers.use(volume, signal, work) : work(volume.spec.local!.path, signal);
  }

  private confine(
    script: string,
    others: readonly ConfinedMount[],
    programs = PROGRAMS,
    outer = this.signal,
  ): Promise<string> {
    return this.use(outer, (source, signal) => {
      const mounts = [{ source, target: "/live", isWritable: true }, ...others];
      const command = confined("sh", ["-ec", `PATH=/bin; ${script}`], { mounts, programs });
      const running = runProgram([...LIFETIME, ...command.flat()], { name: "sh", signal, killSignal: "SIGKILL" });
      return unlessStuck(running, signal);
    });
  }
}
