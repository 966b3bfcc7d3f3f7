/** The work of a node in each phase of a replacement. A phase starts again after a crash. */
// oxlint-disable-next-line no-restricted-imports -- renames the folders of volumes
import { mkdir, readdir, realpath, rename, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { type PersistentVolume, type Pod, formatTime, isPodTerminal, parseQuantity } from "@trireme/api";
import { type Clock, type ErrorReason, Semaphore, TriremeError, assert } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import {
  IMPORT_STAGING,
  type PhaseResult,
  RESTORE_SOURCE,
  type Replacement,
  claimKeyOf,
  copyMarkOf,
  diskCommand,
  epochOf,
  generationOf,
  hasHadData,
  isDriverVolume,
  isPinnedElsewhere,
  siblingOf,
} from "@trireme/contracts";
import { mountsBelow } from "@trireme/machine";
import { claimNamesOf } from "@trireme/scheduling";
import { type RestoreOptions, type SnapshotStore } from "../repositories/snapshot-store.ts";
import { UPLOAD, makeLocalPath } from "../volumes/claims.ts";
import { type Folder, isInside, resolveFolder } from "../volumes/folders.ts";
import { removeTree } from "../volumes/mounts.ts";
import { limitSize } from "../volumes/quotas.ts";
import { readStamp, stillRunning, writeStamp } from "../volumes/stamps.ts";
import { type NodeFolders, settle } from "./settle.ts";
import { selectSnapshots } from "./select-snapshots.ts";
import { type Switch, checkSwitch, createWorkspace, prepareSwitch, stepSwitch } from "./switch.ts";
import { NEW, OLD, accept, find, flush, scratchIn, sizeOf, workspaceOf } from "./workspace.ts";
import { VolumeFiles } from "./volume-files.ts";
import type { DriverMounts } from "../volumes/driver-mounts.ts";

export interface PhaseOptions extends NodeFolders {
  readonly informer: Pick<Informer<PersistentVolume>, "list" | "revision">;
  readonly drivers: DriverMounts;
  readonly store: Pick<SnapshotStore, "list" | "restore" | "save">;
  /** Makes room on the file system of a path, and returns whether it can take that many bytes without evictions. */
  readonly hasRoom: (path: string, bytes: number, purpose: "clone" | "copy" | "restore") => Promise<boolean>;
  readonly clock: Clock;
}

interface Member extends Switch {
  readonly volume: PersistentVolume;
  /** The position in the lists of the replacement. */
  readonly index: number;
}

/** The entry of a workspace that the target of a move fills while the pods run. */
const DRAFT = "draft";
/** How often free space is checked while a folder is filled. A snapshot may have no size. */
const ROOM_CHECK_MS = 1000;
/** The volumes that a move transfers at once while visitors wait. Each takes a second even without a change. */
const MAX_FINAL_TRANSFERS = 2;

/** One attempt at the current phase. */
export class Phase {
  private readonly options: PhaseOptions;
  private readonly replacement: Replacement;
  private readonly volumes: readonly PersistentVolume[];
  private readonly signal: AbortSignal;

  constructor(
    options: PhaseOptions,
    replacement: Replacement,
    volumes: readonly PersistentVolume[],
    signal: AbortSignal,
  ) {
    this.options = options;
    this.replacement = replacement;
    this.volumes = volumes;
    this.signal = signal;
  }

  /** Throws Conflict while a pod that has to stop still uses a volume. */
  async run(): Promise<PhaseResult> {
    const { id, phase } = this.replacement;
    const members = await this.members();
    if (this.replacement.source === "class") return this.copy(members[0]!, members[1]!);
    // A cluster that is restored from a backup can have an earlier phase of a finished request.
    for (const { workspace } of phase === "Switching" ? [] : members)
      if (await find(join(workspace, OLD))) throw invalid(`request ${id} has already been carried out`);
    // After `Stopping`, a generation has ended, so no standby's folder is sent or kept for an undo.
    for (const { volume } of members) await this.settle(volume);
    if (phase === "Checking") return this.check(members);
    if (phase === "Sending" || phase === "SendingChanges") return this.send(members, phase === "SendingChanges");
    if (phase === "Preparing" && this.replacement.source === "snapshot") await this.checkTotalRoom(members);
    await this.each(members, async (member) => {
      if (phase === "Preparing") await this.prepare(member);
      else if (phase === "Confirming") await this.confirm(member);
      else if (phase === "Switching") await this.switch(member);
    });
    return {};
  }

  /** Runs a job for each member. After a failure it starts no more, and throws once the running jobs have ended. */
  private async each<M extends Member, T>(members: readonly M[], job: (member: M) => Promise<T>): Promise<T[]> {
    const { phase, source } = this.replacement;
    const isFinalTransfer = source === "move" && (phase === "SendingChanges" || phase === "Confirming");
    const slots = new Semaphore(isFinalTransfer ? MAX_FINAL_TRANSFERS : 1);
    const results: T[] = [];
    const errors: unknown[] = [];
    const attempt = async (member: M, position: number): Promise<void> => {
      try {
        if (errors.length === 0) results[position] = await job(member);
      } catch (error) {
        errors.push(error);
      }
    };
    await Promise.all(members.map((member, position) => slots.run(() => attempt(member, position))));
    if (errors.length > 0) throw errors[0];
    return results;
  }

  private settle(volume: PersistentVolume): Promise<void> {
    return settle(this.options, { volume, revision: this.options.informer.revision });
  }

  /** Installs the new data, with the stamp of the epoch that the end of the replacement begins. */
  private async switch(member: Member): Promise<void> {
    const { localPathRoot: root } = this.options;
    const { volume } = member;
    const { name } = volume.metadata;
    assert(generationOf(volume) === undefined, "a generation ends before its volume switches");
    const { epoch: stamped = 0 } = (await readStamp(root, name)) ?? {};
    // A restore of the cluster's state can repeat this phase after its workspace has expired.
    if (stamped > epochOf(volume) && !(await find(member.fresh))) return;
    await this.checkUnused(member);
    while (!(await stepSwitch(member)));
    if (this.pathOf(volume) === join(root, name))
      await writeStamp(root, name, { epoch: Math.max(epochOf(volume) + 1, stamped) });
  }

  /** Returns where the volume's folder is on this node, or will be. */
  private pathOf(volume: PersistentVolume): string | undefined {
    const { localPathRoot: root, node } = this.options;
    const { metadata, spec } = volume;
    return isPinnedElsewhere(volume, node) ? join(root, metadata.name) : (spec.hostPath ?? spec.local)?.path;
  }

  /** Leaves out a volume inside of another one, whose data includes it. */
  private async members(): Promise<Member[]> {
    const { informer, localPathRoot: root } = this.options;
    const { id, ref = "", source } = this.replacement;
    const all: Member[] = [];
    for (const [index, volume] of this.volumes.entries()) {
      const { metadata } = volume;
      const path = this.pathOf(volume);
      const workspace = await workspaceOf(root, metadata.name, id);
      const fresh = source === "kept" ? join(await workspaceOf(root, metadata.name, ref), OLD) : join(workspace, NEW);
      const live = isDriverVolume(volume) ? this.filesOf(volume) : await resolveFolder(path!, informer.list());
      all.push({ volume, index, workspace, fresh, live });
    }
    const sorted = all.filter(isFolder).toSorted((a, b) => a.live.path.length - b.live.path.length);
    return all.filter((one) => !isFolder(one) || sorted.find(({ live }) => isInside(one.live.path, live.path)) === one);
  }

  private filesOf(volume: PersistentVolume): VolumeFiles {
    return new VolumeFiles(volume, this.options.drivers, this.signal);
  }

  /** A driver volume may be on another node until its pods have stopped. `Confirming` repeats each check. */
  private async canCheck({ volume }: Member): Promise<boolean> {
    if (!isDriverVolume(volume) || this.replacement.phase === "Confirming") return true;
    return (await this.options.drivers.pathsOf(volume)).length > 0;
  }

  /** Fills the volume of another class: while the pods run, and again once they have stopped. Only reads `from`. */
  private async copy(from: Member, to: Member): Promise<PhaseResult> {
    const { phase, ref } = this.replacement;
    const source = this.filesOf(from.volume);
    const target = this.filesOf(to.volume);
    await this.settle(from.volume);
    for (const member of [from, to]) {
      if (phase === "Confirming") await this.checkUnused(member);
      if (isFolder(member)) await checkPresent(member);
      await this.checkFolder(member);
    }
    if (phase !== "Checking") return target.copyFrom(source, phase === "Confirming").then(() => ({}));
    if (!(await target.isEmpty())) throw invalid(`the volume ${to.volume.metadata.name} of the class ${ref} has data`);
    await target.checkWritable();
    const { used } = await source.measure();
    const fits = isFolder(to)
      ? await this.options.hasRoom(to.live.path, used, "copy")
      : used <= (await target.measure()).free;
    if (!fits) throw invalid(`the new volume has no room for the data of ${nameOf(from.volume)}`);
    return { message: `moved to the class ${ref}` };
  }

  private async check(members: readonly Member[]): Promise<PhaseResult> {
    const { localPathRoot: root, node } = this.options;
    const { id, source } = this.replacement;
    for (const member of members) {
      const { live, volume } = member;
      const workspace = await createWorkspace(root, volume.metadata.name, id, live);
      if (source === "kept" && !(await find(member.fresh)))
        throw invalid(`node ${node} keeps no data of volume ${nameOf(volume)} from before that change`, "NoKeptData");
      await this.checkFolder(member);
      if (source !== "upload") continue;
      await mkdir(join(workspace, UPLOAD), { recursive: true });
      if (volume.spec.hostPath === undefined)
        await limitSize(join(workspace, UPLOAD), parseQuantity(volume.spec.capacity?.["storage"] ?? "0").value);
    }
    if (source === "kept") return { message: `returned to the earlier data on node ${node}` };
    if (source !== "snapshot") return { message: `${source === "move" ? "moved" : "imported"} to node ${node}` };
    const snapshots = this.replacement.isFromCopies ? this.replacement.snapshots! : await this.select();
    const ids = snapshots.map((one) => one.id).join(", ");
    return { snapshots, message: `restored snapshot ${ids} of ${formatTime(snapshots[0]!.at!)} on node ${node}` };
  }

  private async select(): Promise<NonNullable<PhaseResult["snapshots"]>> {
    const { clock, store } = this.options;
    const lists = [];
    const problems: TriremeError[] = [];
    for (const volume of this.volumes) lists.push(await store.list(volume, (error) => problems.push(error)));
    return selectSnapshots(this.volumes, lists, this.replacement, clock.now(), problems[0]);
  }

  /** Throws if a switch would replace more than the request covers. */
  private async checkFolder(member: Member): Promise<void> {
    const { live, volume } = member;
    if (live instanceof VolumeFiles) {
      if (!this.replacement.ifEmpty || !(await this.canCheck(member)) || (await live.isEmpty())) return;
      throw invalid(`volume ${nameOf(volume)} is not empty`, "VolumeNotEmpty");
    }
    const { path } = live;
    if (isInside(await realpath(this.options.localPathRoot), path))
      throw invalid(`${path} contains the node's own data`);
    const found = await find(path);
    const [mount] = mountsBelow(path);
    if (mount !== undefined) throw invalid(`${path} contains the mount point ${mount}: unmount it first`);
    const isData = (name: string): boolean => name !== "lost+found" && name !== IMPORT_STAGING;
    if (this.replacement.ifEmpty && found && (!found.isDirectory() || (await readdir(path)).some(isData)))
      throw invalid(`volume ${nameOf(volume)} is not empty`, "VolumeNotEmpty");
    const users = await this.options.volumes.usersOf(path);
    const willStop = (pod: Pod): boolean =>
      pod.metadata.namespace === volume.spec.claimRef?.namespace &&
      this.volumes.some((one) => claimNamesOf(pod).includes(nameOf(one)));
    const other = this.options.pods
      .list()
      .find(
        (pod) =>
          users.includes(pod.metadata.uid ?? "") &&
          !isPodTerminal(pod) &&
          !pod.metadata.deletionTimestamp &&
          !willStop(pod),
      );
    if (other) throw invalid(`pod ${other.metadata.name} uses ${path} through another volume: stop it first`);
  }

  private async checkUnused({ live, volume }: Member): Promise<void> {
    const isUsed =
      live instanceof VolumeFiles
        ? await this.options.drivers.isUsed(volume)
        : stillRunning(await this.options.volumes.usersOf(live.path), this.options.pods.list()).length > 0;
    if (isUsed) throw new TriremeError("Conflict", `a pod still uses volume ${nameOf(volume)}`);
  }

  /** Uploads the volumes of a move: a draft while the pods run, and a snapshot once they have stopped. */
  private async send(members: readonly Member[], isFinal: boolean): Promise<PhaseResult> {
    const { clock, store } = this.options;
    const at = Math.floor(clock.now() / 1000) * 1000;
    if (isFinal) for (const member of members) await this.checkUnused(member);
    const snapshots = await this.each(members.filter(isFolder), async ({ index, live, volume }) => {
      await checkPresent({ live, volume });
      const bytes = this.replacement.snapshots?.[index]?.bytes ?? (await sizeOf(live.path));
      // A write through a mapping need not change the times of its file.
      const mode = isFinal ? { rereadsAll: true } : { isDraft: true, mayBeIncomplete: true };
      const source = { parent: dirname(live.path), name: basename(live.path) };
      const place = this.replacement.isFromCopies ? { isFresh: true, series: "move" } : {};
      const { id } = await store.save(volume, source, { at, bytes, signal: this.signal, ...mode, ...place });
      return { id, bytes, draft: this.replacement.snapshots?.[index]?.id };
    });
    return { snapshots };
  }

  private async prepare(member: Member): Promise<void> {
    const { source } = this.replacement;
    const { fresh, volume, workspace } = member;
    if (source === "move") {
      if (await find(join(workspace, DRAFT))) return;
      const draft = await this.download(member, { isDraft: true });
      await flush(workspace);
      return rename(draft, join(workspace, DRAFT));
    }
    if (source === "snapshot") await this.fill(member);
    if (source === "upload" && !(await find(fresh))) {
      const upload = join(workspace, UPLOAD);
      if (!(await find(join(upload, "complete")))) throw invalid("the upload is incomplete");
      await accept(workspace, join(upload, "data"));
    }
    if (!(await this.canCheck(member))) return;
    const bytes = await checkSwitch(member, volume.spec.hostPath !== undefined);
    if (bytes > 0) await this.checkRoom(member, bytes);
  }

  private async confirm(member: Member): Promise<void> {
    await this.checkUnused(member);
    if (this.replacement.source === "move") await this.fill(member);
    await this.checkFolder(member);
    const bytes = await checkSwitch(member, member.volume.spec.hostPath !== undefined);
    if (!isFolder(member)) await this.checkRoom(member, bytes);
    await prepareSwitch(member);
  }

  private async fill(member: Member): Promise<void> {
    const { fresh, index, workspace } = member;
    if (await find(fresh)) return;
    const { id, draft } = this.replacement.snapshots![index]!;
    const folder = join(workspace, DRAFT);
    const base = draft && (await find(folder)) ? { base: { id: draft, folder } } : {};
    const target = await this.download(member, base);
    const [entry, ...others] = await readdir(target);
    if (entry === undefined || others.length > 0) throw invalid(`snapshot "${id}" is not a volume backup`);
    await accept(workspace, await this.inShapeOf(member, join(target, entry)));
  }

  /** A volume that is granted the backups of a single file gets a folder with that file, as for a copy of a project. */
  private async inShapeOf({ volume, workspace }: Member, data: string): Promise<string> {
    const grant = volume.metadata.annotations?.[RESTORE_SOURCE] ?? siblingOf(volume.spec);
    const original = this.options.informer
      .list()
      .find((one) => one.status?.phase === "Bound" && claimKeyOf(one) === grant);
    const path = original?.spec.hostPath?.path;
    if (volume.spec.hostPath !== undefined || path === undefined || !(await find(data))?.isFile()) return data;
    const folder = join(await scratchIn(workspace), "data");
    await makeLocalPath(folder);
    // The name in the snapshot differs if the path is a link.
    await rename(data, join(folder, basename(path)));
    return folder;
  }

  /** Restores the volume's snapshot into a new folder, and returns that. */
  private async download(member: Member, options: RestoreOptions): Promise<string> {
    const { index, volume, workspace } = member;
    const { id, bytes = 0 } = this.replacement.snapshots![index]!;
    await removeScratch(workspace);
    await this.checkRoom(member, options.base ? 0 : bytes);
    const target = await scratchIn(workspace);
    const full = new AbortController();
    const check = (): void => void this.checkRoom(member, 0).catch((error: unknown) => full.abort(error));
    const timer = setInterval(check, ROOM_CHECK_MS);
    const place = this.replacement.isFromCopies ? { isFresh: true } : {};
    await this.options.store
      .restore(volume, id, target, AbortSignal.any([this.signal, full.signal]), { ...options, ...place })
      .finally(() => {
        clearInterval(timer);
        full.signal.throwIfAborted();
      });
    return target;
  }

  /** Requests the room of all downloads at once, so that a restore that cannot fit costs nobody an undo. */
  private async checkTotalRoom(members: readonly Member[]): Promise<void> {
    const disks = new Map<number, { readonly member: Member; readonly bytes: number }>();
    for (const member of members) {
      if (await find(member.fresh)) continue;
      await removeScratch(member.workspace);
      const { dev } = await stat(member.workspace);
      const { bytes = 0 } = this.replacement.snapshots![member.index]!;
      disks.set(dev, { member, bytes: bytes + (disks.get(dev)?.bytes ?? 0) });
    }
    for (const { bytes, member } of disks.values()) await this.checkRoom(member, bytes);
  }

  private async checkRoom({ volume, workspace }: Member, bytes: number): Promise<void> {
    const { hasRoom, node } = this.options;
    // A clone or a verification must not cost anyone an undo.
    const purpose = this.replacement.source !== "snapshot" ? "copy" : copyMarkOf(volume) ? "clone" : "restore";
    if (await hasRoom(workspace, bytes, purpose)) return;
    const fix = `free space there; \`${diskCommand(node)}\` shows what fills its disk`;
    throw invalid(`node ${node} has no room for another copy of volume ${nameOf(volume)}: ${fix}`);
  }
}

/** Removes what an interrupted download has left in a workspace. */
async function removeScratch(workspace: string): Promise<void> {
  for (const name of await readdir(workspace)) if (name !== DRAFT) await removeTree(join(workspace, name));
}

async function checkPresent({ live, volume }: { live: Folder; volume: PersistentVolume }): Promise<void> {
  if (!hasHadData(volume)) await makeLocalPath(live.path);
  if (!(await find(live.path))) throw invalid(`the folder of volume ${nameOf(volume)} is missing`);
}

const isFolder = (member: Member): member is Member & { live: Folder } => !(member.live instanceof VolumeFiles);
const nameOf = ({ spec }: PersistentVolume): string => spec.claimRef?.name ?? "";
const invalid = (message: string, reason?: ErrorReason): TriremeError =>
  new TriremeError("Invalid", message, { reason });
