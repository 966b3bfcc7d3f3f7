/** Bind mounts: the folder itself where the project and the node share a machine, and a copy elsewhere. */
import { toBase64 } from "@trireme/api";
import { baseName, isWithin, parentOf } from "../../files.ts";
import { checksum, dnsLabel } from "../../names.ts";
import type { Value } from "../../value.ts";
import { checksumOfFiles, isConfigurationFile, isState } from "./bind-content.ts";
import { Bind, bindsOf, boundPath, isNodePath, mountedPaths, targetOf } from "./bind-sources.ts";
import { isGivenTo } from "./borrowed.ts";
import { claimFor, describeClaim, nameFor } from "./claims.ts";
import { type Claim, type Context, type Service, hasHostAccess } from "../context.ts";
import { isReplicated } from "../dependencies.ts";
import { type ExistingClaim, isHere, isSameMount, liveMounts } from "../existing.ts";
import { buildContext, standbysOf } from "../images.ts";
import type { Noted } from "../report.ts";
import { SEED_FOLDER, type Seed, userOf } from "./populate.ts";
import {
  type StoredFile,
  addFileVolume,
  addVersion,
  addVolume,
  dataOf,
  needsServerSideApply,
} from "../stored-files.ts";

/** The volume of a mount: a claim, or the name of a volume of the pod. */
export interface Mounted {
  readonly volume: Claim | string;
  readonly subPath?: string | undefined;
  /** Overrides the key `read_only`. */
  readonly readOnly?: boolean | undefined;
  readonly seed?: Omit<Seed, "volume"> | undefined;
}

const FILE_NAME = /[^/]\.[a-z]{2,6}$|file$|\/\.env$/i;
/** Files such as /etc/localtime, which a cluster in a container cannot share. */
const MACHINE_FILE = /^\/(?:etc\/[^/]+$|etc\/ssl\/certs\/ca-|usr\/)/;
const SECRET_FILE = /\.(?:env|key|pem|p12|pfx|jks)\b|secret|passw|credential|token|shadow|\.ssh|\bid_|acme/i;

/** Each revision has its saved files, and at most 16 MiB in all. */
const MAX_SAVED_BYTES = 64 * 1024;

/** Converts a bind mount, or returns undefined if it is ignored. `hasNested` is set if it contains other mounts. */
export function bindMount(context: Context, service: Service, mount: Value, hasNested: boolean): Mounted | undefined {
  const source = boundPath(context, mount)!;
  const path = source.path();
  if (!isNodePath(context, service, source)) return new BindMount(context, service, mount).convert(hasNested);
  if (!hasHostAccess(service, "volumes", path, mount)) return undefined;
  service.note("volumes", "adapted", `${path}: hostPath on the pod's node`, mount);
  return { volume: addVolume(service.pod, `${baseName(path) || "project"}-${checksum(path)}`, { hostPath: { path } }) };
}

/** Returns the file of a config or secret itself if it cannot be copied. A copy is part of the revision. */
export function sharedFile(context: Context, service: Service, source: Value, target: string): Mounted | undefined {
  return new BindMount(
    context,
    service,
    source.withFields({ type: "bind", source, target, read_only: "true" }),
  ).uncopiedFile();
}

/** One mount of a bind in one service. */
class BindMount {
  private readonly context: Context;
  private readonly service: Service;
  private readonly mount: Value;
  private readonly bind: Bind;

  constructor(context: Context, service: Service, mount: Value) {
    const source = boundPath(context, mount)!;
    this.context = context;
    this.service = service;
    this.mount = mount;
    // A service with host access is not among the users of a path that another one reaches through `volumes_from`.
    this.bind =
      bindsOf(context).find(({ path }) => path === source.path()) ??
      new Bind(context, [{ service: service.pod.name, target: targetOf(mount), mount, source }]);
  }

  convert(hasNested: boolean): Mounted | undefined {
    const { bind, context, mount } = this;
    const { content, existing, info, isFile, writers } = bind;
    const mayCreate = mount.given("bind.create_host_path")?.boolean() ?? true;
    if (context.storage && !mayCreate && info === undefined && existing === undefined)
      mount.fail(`${bind.label} does not exist`, "create it, or remove create_host_path", "file");
    // A link such as ./data to another disk can be mounted, unless it lies where a pod may have made it.
    if (info?.refusal && mountedPaths(context.project).some((path) => isWithin(parentOf(bind.path), path)))
      throw info.refusal;
    const isData = this.isData(bind);
    // The members of a database run on several nodes, so none can mount the files of one machine.
    if (standbysOf(this.service.source) > 0 && !isData && content !== undefined)
      return writers.length === 0 ? this.readOnlyCopy(content, hasNested) : this.writableCopy(content);
    const isCopy = existing === undefined && !isData && content !== undefined && !this.prefersImage(content);
    if (
      isFile &&
      content &&
      writers.length === 0 &&
      !isState(baseName(bind.path)) &&
      (isCopy || (existing?.folder && !isData))
    )
      return this.sharedFile() ?? this.readOnlyCopy(content, false);
    const isShared = bind.granted ?? (context.storage?.machine?.canShare && !(isCopy && this.isCopiedNow));
    if (existing ? existing.folder : isShared) return this.folder(isData);
    if (existing === undefined && info === undefined && (!isData || FILE_NAME.test(targetOf(mount))))
      return this.note(
        "ignored",
        `it does not exist${bind.label.startsWith("/") ? "; x-trireme.host_access mounts that of the node" : ""}`,
      );
    if (isCopy) return writers.length === 0 ? this.readOnlyCopy(content, hasNested) : this.writableCopy(content);
    return this.claim();
  }

  uncopiedFile(): Mounted | undefined {
    const { bind, context } = this;
    // The file of another machine may differ from the one that is mounted.
    const isElsewhere = bind.existing?.folder !== undefined && !isHere(context, bind.existing.folder);
    return bind.content === undefined || isElsewhere || this.isData(bind) ? this.sharedFile() : undefined;
  }

  /** Returns a read-only file itself if the node has it, unless the service has or needs a copy. */
  private sharedFile(): Mounted | undefined {
    const { bind, context, mount, service } = this;
    const { kept = [], machine, switched = [], workloads = [] } = context.storage ?? {};
    const { existing, info } = bind;
    if (service.source.isTrue("x-trireme.copy_files") || info?.refusal) return undefined;
    const isCopied = liveMounts(workloads).some(
      ({ service: name, target, volume }) =>
        name === service.pod.name &&
        // The saved file of a rollback only stands in for the claim.
        volume.name !== existing?.name &&
        (volume.projected
          ? isWithin(targetOf(mount), target)
          : target === targetOf(mount) && !volume.persistentVolumeClaim),
    );
    if (isCopied && (kept.includes(service.pod.name) || !switched.includes(service.pod.name))) return undefined;
    if (existing !== undefined) return existing.folder && this.folder(this.isData(bind));
    if (!machine?.canShare || info?.type !== "file" || MACHINE_FILE.test(bind.path)) return undefined;
    const user = (service.source.given("user")?.text ?? service.image?.user ?? "").split(":")[0]!;
    const isReadable = (info.mode & 0o004) !== 0 || ["", "0", "root", String(info.uid)].includes(user);
    return isReadable ? this.folder(this.isData(bind)) : undefined;
  }

  /** Whether a service writes data to the path, to a part of it, or to a folder around it other than the project. */
  private isData(bind: Bind): boolean {
    const { directory } = this.context.project;
    const overlaps = ({ path }: Bind): boolean =>
      isWithin(path, bind.path) || (isWithin(bind.path, path) && !isWithin(directory, path));
    return bind.writers.length > 0
      ? bind.isWritten
      : bindsOf(this.context).some((one) => overlaps(one) && one.isWritten);
  }

  /** The claim with the copies of a writable configuration. */
  private get versions(): ExistingClaim | undefined {
    const sources = this.bind.sources("configuration");
    return this.context.existing.find((one) => one.sources.some((source) => sources.includes(source)));
  }

  /** Whether the mount is a copy in the cluster. It stays one, so that an apply from another machine can update it. */
  private get isCopiedNow(): boolean {
    const { bind, context } = this;
    const { switched = [], workloads = [] } = context.storage ?? {};
    if (bind.uses.some(({ service }) => switched.includes(service))) return false;
    if (bind.writers.length > 0) return this.versions !== undefined;
    return liveMounts(workloads).some(
      ({ volume, ...mount }) => (volume.configMap ?? volume.secret) && bind.uses.some((use) => isSameMount(use, mount)),
    );
  }

  private request(bind: Bind) {
    const wanted = bind.writers.length > 0 ? bind.writers : bind.uses;
    const { mount } = bind.uses[0]!;
    const key = mount.get("type")?.text === "volume" ? [dnsLabel(mount.require("source").text)] : [];
    const names = [...key, wanted.map(nameFor).toSorted()[0]!];
    const definition = this.context.project.root.get("volumes")?.fields.get(mount.get("source")?.text ?? "") ?? mount;
    return { sources: bind.sources(), existing: bind.existing, definition, wanted: bind.uses, names };
  }

  /** The path itself, through a PersistentVolume of the node. */
  private folder(holdsData: boolean): Mounted | undefined {
    const { bind, context, mount, service } = this;
    const folder = bind.existing?.folder ?? { path: bind.path, node: context.storage?.machine?.node };
    const isLocal = isHere(context, folder);
    const localSum = (): string | undefined => {
      const plain = this.configurationChecksum(holdsData);
      return plain && context.conceal(plain);
    };
    const sum = isLocal ? localSum() : bind.existing?.checksum;
    const request = this.request(bind);
    // A copy of a file or of configuration has another layout, so the output of `convert` must not find this claim.
    const names = bind.isFile || !holdsData ? request.names.map((name) => dnsLabel(`${name}-host`)) : request.names;
    const isReadOnly = isLocal ? this.isReadOnly : undefined;
    const subject = bind.isFile ? "file" : "folder";
    const differs = !isLocal && sum !== undefined && bind.info !== undefined && sum !== localSum();
    const problem = `${bind.label} differs from the ${subject} that ${service.key} mounts on the cluster's machine`;
    const difference = differs ? problem : undefined;
    const claim = claimFor(context, { ...request, names, folder, holdsData, isReadOnly, checksum: sum, difference });
    if (claim.folder === undefined) return this.claim();
    if (sum !== undefined) service.pod.inputs.push(sum);
    if (isLocal && sum !== undefined && !holdsData) this.save(claim, sum);
    // The command line makes this check itself, since its other commands deploy no files.
    if (differs && context.isSent && !service.source.isTrue("x-trireme.keep_files"))
      mount.fail(problem, `edit it and apply there, or copy it with --switch-volumes ${service.pod.name}`, "data");
    if (isLocal) this.note("honoured", `the ${subject} itself`);
    else {
      // After the loss of its machine, the volume has another path than its claim records.
      const isAtPath = isGivenTo(context, claim.name, folder);
      const place = isAtPath ? `the ${subject} ${folder.path} of the cluster's machine` : `in the volume ${claim.name}`;
      this.note("adapted", `stays ${place}; nothing is copied from here`);
    }
    // Docker fills an empty volume from the image, but never a bind mount.
    const isSeeded = mount.get("type")?.text === "volume" && !mount.isTrue("volume.nocopy");
    return {
      volume: claim,
      subPath: mount.given("volume.subpath")?.text,
      seed: isSeeded ? { imagePath: targetOf(mount), owner: "" } : undefined,
    };
  }

  /** Keeps the content of a small read-only file that all users may read, and that is not a secret. */
  private save({ name }: Claim, sum: string): void {
    const { content = [], isFile, writers } = this.bind;
    const [file] = content;
    if (file === undefined || !isFile || writers.length > 0 || file.refusal || this.isSecret(content)) return;
    const { mode = 0o644 } = file;
    if (file.content.length > MAX_SAVED_BYTES || (mode & 0o004) === 0) return;
    this.context.savedFiles.set(name, { claim: name, checksum: sum, content: toBase64(file.content), mode });
  }

  /** Whether nothing writes the path: no service, and no init container that fills an empty volume from its image. */
  private get isReadOnly(): boolean {
    const { content, info, uses, writers } = this.bind;
    const isEmpty = info === undefined || content?.length === 0;
    return writers.length === 0 && !(isEmpty && uses.some(({ mount }) => mount.get("type")?.text === "volume"));
  }

  /** Returns a checksum of the files whose change must replace the pods. */
  private configurationChecksum(holdsData: boolean): string | undefined {
    const { bind } = this;
    const { directory, files } = this.context.project;
    if (!holdsData) {
      const isSmall = bind.content !== undefined && (bind.writers.length === 0 || bind.isFile);
      const { target } = bind.uses[0]!;
      return checksumOfFiles(files, bind.path, (path) =>
        isSmall || bind.isFile ? !isState(path) : isConfigurationFile(`${target}/${path}`),
      );
    }
    if (bind.isFile || !bind.isWatched) return undefined;
    // Files of another owner than the project's were written by a container.
    const { uid } = files.stat(directory) ?? {};
    return checksumOfFiles(files, bind.path, (path, info) => isConfigurationFile(path) && info.uid === uid);
  }

  private readOnlyCopy(content: readonly StoredFile[], hasNested: boolean): Mounted {
    const { bind, service } = this;
    const subPath = bind.isFile ? baseName(bind.path) : undefined;
    const copy = (): string => addVolume(service.pod, `copy-${bind.objectName}`, { emptyDir: {} });
    if (content.length === 0) return { volume: copy() };
    // The files of a ConfigMap belong to root. An init container gives private ones to their reader.
    const hidden = content.find(({ mode = 0o644 }) => (mode & 0o004) === 0);
    const owner = hidden && this.ownerFor(hidden.owner);
    if (!hasNested && (owner === undefined || owner === "0:0"))
      return { volume: this.store(content, "a read-only copy"), subPath };
    const filesVolume = this.store(content, "a read-only copy", SEED_FOLDER);
    // The runtime cannot create the mount points of nested mounts in a read-only volume.
    return { volume: copy(), subPath, readOnly: !hasNested, seed: { filesVolume, owner } };
  }

  /** Each version of the local files gets a folder in one claim, so that an edit does not reach the old pods. */
  private writableCopy(content: readonly StoredFile[]): Mounted {
    const { bind, context, service } = this;
    const file = bind.isFile ? baseName(bind.path) : undefined;
    const owner = this.ownerFor(content[0]!.owner);
    const { source } = service;
    if (isReplicated(source) || standbysOf(source) > 0 || source.get("deploy.mode")?.text === "global") {
      const filesVolume = this.store(content, "each pod gets a copy", SEED_FOLDER);
      if (!this.mount.isTrue("read_only"))
        this.note("ignored", "writes are lost with the pod; use a named volume to keep them, or add :ro");
      const volume = addVolume(service.pod, `copy-${bind.objectName}`, { emptyDir: {} });
      return { volume, subPath: file, seed: { filesVolume, owner } };
    }
    const request = { ...this.request(bind), sources: bind.sources("configuration"), existing: this.versions };
    const claim = claimFor(context, { ...request, holdsData: false });
    const description = `${describeClaim(claim)} on one node, which :ro would avoid; an edit replaces its files`;
    const filesVolume = this.store(content, description, SEED_FOLDER);
    const { folder, ...version } = this.versionOf(content);
    return { volume: claim, subPath: file ? `${folder}/${file}` : folder, seed: { filesVolume, owner, ...version } };
  }

  /**
   * The folder of a version keeps the service's writes, so its name must not depend on the project's key, which `down`
   * deletes. For secret files, that name is therefore in a Secret, and the pod mounts a link.
   */
  private versionOf(content: readonly StoredFile[]): Pick<Seed, "link" | "version"> & { folder: string } {
    const { bind, context } = this;
    const sum = checksum([dataOf("Secret", content), content.map(({ mode }) => mode)]);
    const version = `v-${sum}`;
    if (!this.isSecret(content) || context.conceal(sum) === sum) return { folder: version, version };
    const data = { data: { version: btoa(version) } };
    const secret = addVersion(context, "Secret", `${bind.objectName}-version`, bind.uses[0]!.mount, data);
    const name = `link-${context.conceal(sum)}`;
    return { folder: name, link: { name, secret } };
  }

  private isSecret(files: readonly StoredFile[]): boolean {
    return files.some(
      ({ mode = 0o644, path }) => (mode & 0o044) === 0 || SECRET_FILE.test(`${this.bind.label}/${path}`),
    );
  }

  /** A claim that is filled once. A path inside another claimed folder is a part of that claim. */
  private claim(): Mounted | undefined {
    const { bind: own, context, mount } = this;
    if (context.isSent) {
      const reason = own.existing ? `is in the volume ${own.existing.name}` : "has more than 1 MiB or 500 files";
      mount.fail(
        `${own.label} ${reason}, and only \`tri up\` fills a volume`,
        "put it into the image, or use `tri up`",
      );
    }
    if (own.granted) {
      const fix = `to mount it again, add \`--switch-volumes ${this.service.pod.name}\`; to keep the copy, delete the PersistentVolume ${own.granted.volumeName} and its claim`;
      mount.fail(`${own.label} was mounted from this machine, but the project now has a claim for a copy`, fix, "data");
    }
    const isAround = (one: Bind): boolean =>
      isWithin(own.path, one.path) && !one.existing?.folder && this.isData(one) && this.isData(own);
    const bind = own.existing || context.isPortable ? own : (bindsOf(context).find(isAround) ?? own);
    const { content, info, isFile, path } = bind;
    const holdsData = this.isData(bind);
    if (info?.refusal && bind.existing === undefined) throw info.refusal;
    const isSeeded = context.isPortable && content !== undefined && !this.prefersImage(content);
    if (context.isPortable && !isSeeded && info !== undefined && (this.isBuilt || isFile || !holdsData)) {
      const fix = this.isBuilt ? "the copy in the built image is used" : "`tri apply` copies any size";
      return this.note("ignored", `it is too large for a manifest, or unreadable; ${fix}`);
    }
    const file = isFile ? baseName(path) : undefined;
    const hasContent = info !== undefined && content?.length !== 0;
    // Even an empty folder has an owner and a mode.
    const origin = info === undefined ? undefined : { folder: path };
    const claim = claimFor(context, { ...this.request(bind), holdsData, origin });
    // An apply refreshes a copy that no service writes.
    if (!holdsData && hasContent) this.service.pod.inputs.push(this.configurationChecksum(false));
    const inner = [own.path.slice(path.length + 1), mount.given("volume.subpath")?.text].filter(Boolean).join("/");
    const mounted = { volume: claim, subPath: file ?? (inner || undefined) };
    const description = describeClaim(claim);
    if (isSeeded && hasContent) {
      const filesVolume = this.store(content, `${description}, filled once`, SEED_FOLDER);
      return { ...mounted, seed: { filesVolume, owner: this.ownerFor(content[0]!.owner) } };
    }
    if (!hasContent) this.note("adapted", `${description}; nothing is written back`);
    else if (context.isPortable)
      this.note("ignored", `it is too large for a manifest, or unreadable; ${description} starts empty`);
    else
      this.note(
        "adapted",
        holdsData ? `${description}, filled once; nothing is written back` : `a copy in ${description}`,
      );
    const isSeededFromImage = mount.get("type")?.text === "volume" && !mount.isTrue("volume.nocopy") && !inner;
    return { ...mounted, seed: isSeededFromImage ? { imagePath: targetOf(mount) } : {} };
  }

  /** A container that runs as a known user must be able to read its files, regardless of their owner on this machine. */
  private ownerFor(local: string): string {
    return userOf(this.service) ?? local;
  }

  private get isBuilt(): boolean {
    const build = buildContext(this.service.source);
    return build !== undefined && isWithin(this.bind.path, build);
  }

  /** Whether to use the built image's copy of the files, because they are too large for client-side apply. */
  private prefersImage(files: readonly StoredFile[]): boolean {
    return this.context.isPortable && this.isBuilt && needsServerSideApply(dataOf("Secret", files));
  }

  /** Adds an object with the files, and returns the name of its volume. */
  private store(files: readonly StoredFile[], description: string, prefix = ""): string {
    const { bind, context, service } = this;
    for (const { refusal } of files) if (refusal) throw refusal;
    const kind = this.isSecret(files) ? "Secret" : "ConfigMap";
    const stem = baseName(bind.label).replace(/^[.~]*$/, "project");
    const name = addVersion(context, kind, stem, bind.uses[0]!.mount, dataOf(kind, files));
    this.note(prefix === "" ? "routine" : "adapted", description);
    return addFileVolume(service.pod, kind, name, files, prefix);
  }

  private note(outcome: Noted, reason: string): undefined {
    this.service.note("volumes", outcome, `${this.bind.label}: ${reason}`, this.mount);
  }
}
