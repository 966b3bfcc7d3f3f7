/** Bind mounts. The nodes do not have the user's files, so these are copied into the cluster. */
import type { Outcome } from "../conversion.ts";
import { baseName, isWithin, resolvePath } from "../files.ts";
import { checksum, dnsLabel } from "../names.ts";
import type { Value } from "../value.ts";
import { addClaim } from "./claims.ts";
import { type Context, type Service, hasHostAccess } from "./context.ts";
import { buildContext } from "./images.ts";
import { SEED_FOLDER, type Seed } from "./populate.ts";
import {
  MAX_BYTES,
  type StoredFile,
  addFileVolume,
  addVolume,
  dataOf,
  needsServerSideApply,
  readFolder,
} from "./stored-files.ts";

/** The volume of a mount. */
export interface Mounted {
  readonly volume: string;
  readonly subPath?: string | undefined;
  /** Overrides the key `read_only`. */
  readonly readOnly?: boolean | undefined;
  readonly seed?: Omit<Seed, "volume"> | undefined;
}

const SYSTEM_PATH =
  /^\/(?:$|(?:etc|usr|var|tmp|home)$|(?:boot|dev|proc|run|sys|lib\/modules|usr\/src|var\/(?:run|log|lib\/docker))(?:\/|$))/;
const DATA_PATH = /(?:data|[/_-](?:db|uploads?|storage|media|backups?|logs?|shared))$|^\/var\/lib\/[^/]+$/i;
const FILE_NAME = /[^/]\.[a-z]{2,6}$|file$|\/\.env$/i;
const SECRET_FILE = /\.(?:env|key|pem|p12|pfx|jks)\b|secret|passw|credential|token|shadow|\.ssh|\bid_/i;

export const targetOf = (mount: Value): string => resolvePath("/", mount.require("target").text);

/** Converts a bind mount, or returns undefined if it is ignored. `hasNested` is set if it contains other mounts. */
export function bindMount(context: Context, service: Service, mount: Value, hasNested: boolean): Mounted | undefined {
  return new Bind(context, service, mount).convert(hasNested);
}

/** Returns the paths of the writable bind mounts, keyed by claim name. */
export function writableBinds(context: Context): Map<string, string> {
  const binds = [...context.services.values()].flatMap((service) =>
    service.source
      .list("volumes")
      .filter((mount) => mount.get("type")?.text === "bind" && !mount.isTrue("read_only"))
      .map((mount) => new Bind(context, service, mount)),
  );
  return new Map(binds.map(({ name, label }) => [name, label]));
}

class Bind {
  private readonly context: Context;
  private readonly service: Service;
  private readonly mount: Value;
  private readonly path: string;
  /** The first mount of the same path in the project, which defines the objects for all of them. */
  private readonly first: Value;
  private readonly writers: readonly Value[];
  /** The path in a form that does not depend on the location of the project. */
  readonly label: string;
  readonly name: string;

  constructor(context: Context, service: Service, mount: Value) {
    const { directory, services } = context.project;
    this.context = context;
    this.service = service;
    this.mount = mount;
    this.path = mount.require("source").path();
    const all = [...services.values()]
      .flatMap((other) => other.list("volumes"))
      .filter((other) => other.get("type")?.text === "bind" && other.require("source").path() === this.path);
    this.first = all[0] ?? mount;
    this.writers = all.filter((other) => !other.isTrue("read_only"));
    this.label = isWithin(this.path, directory)
      ? `.${this.path.slice(directory.length)}`
      : this.first.require("source").text.replace(/(?<=.)\/+$/, "");
    this.name = dnsLabel(`${baseName(this.label).replace(/^\.*$/, "project")}-${checksum(this.label)}`);
  }

  convert(hasNested: boolean): Mounted | undefined {
    const { context, label, mount, path, service } = this;
    const { files } = context.project;
    if (path.endsWith("/docker.sock") && !service.source.isTrue("x-trireme.host_access")) {
      return this.note("ignored", "the nodes do not run Docker, and its socket would grant root access");
    }
    if (label.startsWith("/") && (SYSTEM_PATH.test(path) || service.source.isTrue("x-trireme.host_access"))) {
      if (!hasHostAccess(service, "volumes", path, mount)) return undefined;
      this.note("adapted", "hostPath on the pod's node");
      return { volume: addVolume(service.pod, this.name, { hostPath: { path } }) };
    }
    const info = files.stat(path);
    if (info === undefined && (this.writers.length === 0 || FILE_NAME.test(targetOf(mount))))
      return this.note("ignored", "it does not exist");
    if (info?.type !== "file") return this.folder(readFolder(files, path), hasNested);
    if (info.bytes > MAX_BYTES) return this.tooLarge();
    const file = { path: baseName(path), content: files.read(path), mode: info.isExecutable ? 0o755 : undefined };
    if (this.prefersImage([file])) return this.tooLarge();
    return { volume: this.store([file], "a read-only copy"), subPath: file.path, readOnly: true };
  }

  private folder(content: readonly StoredFile[] | undefined, hasNested: boolean): Mounted | undefined {
    const { mount, service, writers } = this;
    const isData = writers.some((one) => DATA_PATH.test(targetOf(one)) || DATA_PATH.test(this.label));
    if (isData || (content?.length === 0 && writers.length > 0)) return this.claim(content);
    if (content === undefined || this.prefersImage(content)) return this.tooLarge();
    if (content.length > 0 && mount.isTrue("read_only") && !hasNested)
      return { volume: this.store(content, "a read-only copy") };
    const volume = addVolume(service.pod, `copy-${this.name}`, { emptyDir: {} });
    if (content.length === 0) return { volume };
    const filesVolume = this.store(content, "each pod gets a copy", SEED_FOLDER);
    if (!mount.isTrue("read_only"))
      this.note("ignored", "writes are lost with the pod; use a named volume to keep them, or add :ro");
    // Mount it writable: the runtime cannot create the mount points of nested mounts in a read-only volume.
    return { volume, readOnly: false, seed: { filesVolume } };
  }

  private claim(content: readonly StoredFile[] | undefined): Mounted {
    const claim = `PersistentVolumeClaim ${this.name} (${addClaim(this.context, this.name, this.first)})`;
    const volume = addVolume(this.service.pod, this.name, { persistentVolumeClaim: { claimName: this.name } });
    if (content?.length)
      return { volume, seed: { filesVolume: this.store(content, `${claim}, filled once`, SEED_FOLDER) } };
    if (content === undefined)
      this.note("ignored", `its content is unreadable or too large to copy; ${claim} starts empty`);
    else this.note("adapted", claim);
    return { volume, seed: {} };
  }

  private get isBuilt(): boolean {
    const build = buildContext(this.service.source);
    return build !== undefined && isWithin(this.path, build);
  }

  /** Whether to use the built image's copy of the files, because they are too large for client-side apply. */
  private prefersImage(files: readonly StoredFile[]): boolean {
    return this.isBuilt && needsServerSideApply(dataOf("Secret", files));
  }

  private tooLarge(): undefined {
    const fix = this.isBuilt ? "the copy in the built image is used" : "put it into the image, or use a named volume";
    return this.note("ignored", `it is too large to copy, or unreadable; ${fix}`);
  }

  /** Adds an object with the files, and returns the name of its volume. */
  private store(files: readonly StoredFile[], description: string, prefix = ""): string {
    const kind = files.some(({ path }) => SECRET_FILE.test(`${this.label}/${path}`)) ? "Secret" : "ConfigMap";
    const data = dataOf(kind, files);
    this.context.add(kind, this.name, { source: this.first }, data);
    this.service.pod.inputs.push(data);
    this.note("adapted", `${description} from a ${kind}`);
    return addFileVolume(this.service.pod, kind, this.name, files, prefix);
  }

  private note(outcome: Outcome, reason: string): undefined {
    this.service.note("volumes", outcome, `${this.label}: ${reason}`, this.mount);
  }
}
