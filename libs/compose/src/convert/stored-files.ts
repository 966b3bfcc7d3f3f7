/** Files that are stored in ConfigMaps and Secrets. */
import { type Volume, type VolumeMount, toBase64 } from "@trireme/api";
import { VERSION_OF } from "@trireme/contracts";
import { type Files, baseName, resolvePath } from "../files.ts";
import { readFile } from "../load/load.ts";
import { checksum, dnsLabel } from "../names.ts";
import { type Value, definitionOf } from "../value.ts";
import { type Context, type Draft, type Service, annotationsOf, unlessEmpty } from "./context.ts";

/** Maximum size of the data in a ConfigMap or Secret. */
export const MAX_BYTES = 1024 * 1024;
/** Maximum number of entries in a folder. Each file is listed in the pod template. Also stops symlink loops. */
const MAX_ENTRIES = 500;

const SECRETS_FOLDER = "/run/secrets";

/** Version control and desktop metadata, which is not copied. */
const SKIPPED = new Set([".git", ".gitkeep", ".keep", ".gitignore", ".DS_Store"]);

export interface StoredFile {
  /** Relative to the volume. */
  readonly path: string;
  readonly content: Uint8Array;
  /** Undefined for 644. */
  readonly mode: number | undefined;
  /** `UID:GID` on the caller's machine. */
  readonly owner: string;
  /** Set for a link out of the folder, which has no content. The folder can be mounted, but not stored. */
  readonly refusal?: Error | undefined;
}

type StoreKind = "ConfigMap" | "Secret";

/** Returns a file, or the files below a folder in a stable order, or undefined if they cannot all be stored in one object. */
export function readFiles(files: Files, folder: string): StoredFile[] | undefined {
  const found: StoredFile[] = [];
  const paths = [""];
  let bytes = 0;
  for (const path of paths) {
    const absolute = resolvePath(folder, path);
    const info = files.stat(absolute);
    if (info?.type === "other") return undefined;
    if (info?.type === "folder" && info.refusal && path === "") return undefined;
    if (info?.type === "folder" && !info.refusal) {
      const names = files.list(absolute).filter((name) => !SKIPPED.has(name));
      if (paths.length + names.length > MAX_ENTRIES) return undefined;
      paths.push(...names.toSorted().map((name) => (path === "" ? name : `${path}/${name}`)));
    } else if (info !== undefined) {
      bytes += info.bytes;
      if (bytes > MAX_BYTES) return undefined;
      const mode = info.mode === 0o644 ? undefined : info.mode;
      found.push({
        path: path || baseName(folder),
        content: info.refusal ? new Uint8Array() : files.read(absolute),
        refusal: info.refusal,
        mode,
        owner: `${info.uid}:${info.gid}`,
      });
    }
  }
  return found;
}

const keyOf = (path: string): string =>
  /^\.?\w[\w.-]{0,200}$/.test(path) ? path : `${dnsLabel(path)}-${checksum(path)}`;

/** Client-side apply copies an object into an annotation of at most 256 KiB, with `<`, `>` and `&` escaped. */
export function needsServerSideApply(object: object): boolean {
  return new TextEncoder().encode(JSON.stringify(object).replaceAll(/[<>&]/g, "\\u003c")).length > 250 * 1024;
}

/** Returns the data fields of an object that contains the files. */
export function dataOf(
  kind: StoreKind,
  files: readonly Pick<StoredFile, "path" | "content">[],
): Record<string, unknown> {
  const texts: Record<string, string> = {};
  const encoded: Record<string, string> = {};
  for (const { content, path } of files) {
    const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(content);
    // Invalid UTF-8 decodes to U+FFFD. YAML parsers differ on the other characters.
    if (kind === "ConfigMap" && !/[\uFFFD\uFEFF\u2028\u2029]|[^\P{Cc}\t\n\r]/u.test(text)) texts[keyOf(path)] = text;
    else encoded[keyOf(path)] = toBase64(content);
  }
  return kind === "Secret" ? { data: encoded } : { data: unlessEmpty(texts), binaryData: unlessEmpty(encoded) };
}

/**
 * Adds an immutable object that is named after its content, and returns the name. The pods of the previous release keep
 * their own version, even if they restart.
 */
export function addVersion(
  context: Context,
  kind: StoreKind,
  stem: string,
  source: Value,
  data: Record<string, unknown>,
  annotations: Record<string, string> = {},
): string {
  const name = `${dnsLabel(stem)}-${kind === "Secret" ? context.conceal(checksum(data)) : checksum(data)}`;
  const content = { annotations: { ...annotations, [VERSION_OF]: dnsLabel(stem) }, immutable: true, ...data };
  if (!context.has(kind, name)) context.add(kind, name, { source }, content);
  return name;
}

/** Adds a volume with files of an object to the pod and returns its name. `prefix` is prepended to their paths. */
export function addFileVolume(
  pod: Draft,
  kind: StoreKind,
  name: string,
  files: readonly Pick<StoredFile, "path" | "mode">[],
  prefix = "",
): string {
  const items = files.map(({ mode, path }) => ({
    key: keyOf(path),
    path: prefix + path,
    ...(mode !== undefined && { mode }),
  }));
  return addVolume(
    pod,
    name,
    kind === "Secret" ? { secret: { secretName: name, items } } : { configMap: { name, items } },
  );
}

/** Adds a volume to the pod, unless it has the same one already. Returns its name, which is derived from `hint`. */
export function addVolume({ spec }: Draft, hint: string, source: Omit<Volume, "name">): string {
  const volumes = (spec.volumes ??= []);
  const volume = { name: dnsLabel(hint), ...source };
  const other = volumes.find(({ name }) => name === volume.name);
  if (other !== undefined && JSON.stringify(other) !== JSON.stringify(volume)) volume.name += `-${checksum(source)}`;
  if (!volumes.some(({ name }) => name === volume.name)) volumes.push(volume);
  return volume.name;
}

export const isExternal = (definition: Value): boolean =>
  definition.get("external")?.type === "mapping" || definition.isTrue("external");

/** Returns the name of the object for a top-level volume, config or secret. */
export function objectName(key: string, definition: Value): string {
  const given = isExternal(definition) ? (definition.given("external.name") ?? definition.given("name")) : undefined;
  return dnsLabel(given?.text ?? key);
}

/** Returns the mounts for the key `configs` or `secrets`, and adds their objects. `share` mounts a file itself, if it can. */
export function fileMounts(
  context: Context,
  { note, pod, source }: Service,
  section: "configs" | "secrets",
  share: (file: Value, mountPath: string) => VolumeMount | undefined,
): VolumeMount[] {
  const shared: VolumeMount[] = [];
  const kind = section === "secrets" ? "Secret" : "ConfigMap";
  const files = source.list(section).flatMap((item) => {
    const key = item.require("source").text;
    const definition = definitionOf(context.project.root, section, item.require("source"));
    const mountPath = resolvePath(kind === "Secret" ? SECRETS_FOLDER : "/", item.given("target")?.text ?? key);
    const path = ["mode", "uid", "gid"].some((one) => item.given(one)) ? undefined : definition.given("file");
    const itself = path && share(path, mountPath);
    if (itself !== undefined) {
      shared.push(itself);
      return [];
    }
    let name = objectName(key, definition);
    const file = { path: key, mode: modeOf(item) };
    if (isExternal(definition)) note(section, "adapted", `needs the ${kind} ${name} with the key ${keyOf(key)}`, item);
    else {
      const data = dataOf(kind, [{ ...file, content: contentOf(context.project.files, definition) }]);
      const owner = { source: definition, note: context.report.noteFor(`${section}.${key}`, definition) };
      const annotations = annotationsOf(owner, "labels");
      if (kind === "ConfigMap") name = addVersion(context, kind, name, definition, data, annotations);
      else {
        context.add(kind, name, owner, { annotations, ...data });
        pod.inputs.push(data);
      }
    }
    return { name, file, mountPath };
  });
  // Secrets share one projected volume, unless another mount targets the secrets folder.
  // In many images `/var/run` links to `/run`.
  const others = [
    ...[...source.list("volumes"), ...source.list("configs")].map((item) => item.get("target")?.text ?? ""),
    ...source.list("tmpfs").map(({ text }) => text),
    ...[...shared, ...files].flatMap(({ mountPath }) => (mountPath.startsWith(SECRETS_FOLDER) ? [] : mountPath)),
  ];
  const canProject =
    kind === "Secret" &&
    !shared.some(({ mountPath }) => mountPath.startsWith(SECRETS_FOLDER)) &&
    !others.some((target) => target.includes(SECRETS_FOLDER));
  const { projected = [], single = [] } = Object.groupBy(files, ({ mountPath }) =>
    canProject && mountPath.startsWith(`${SECRETS_FOLDER}/`) ? "projected" : "single",
  );
  const mounts = single.map(({ file, mountPath, name }) => ({
    name: addFileVolume(pod, kind, name, [file]),
    mountPath,
    subPath: file.path,
    readOnly: true,
  }));
  if (projected.length === 0) return [...shared, ...mounts];
  const sources = projected.map(({ file, mountPath, name }) => ({
    secret: {
      name,
      items: [{ key: keyOf(file.path), path: mountPath.slice(SECRETS_FOLDER.length + 1), mode: file.mode }],
    },
  }));
  return [
    ...shared,
    ...mounts,
    { name: addVolume(pod, "secrets", { projected: { sources } }), mountPath: SECRETS_FOLDER, readOnly: true },
  ];
}

/** Parses an octal mode of at most `max`. A number that cannot be one is decimal. */
export function fileMode(written: Value, max: number): number {
  const octal = Number.parseInt(/^(?:0o?)?([0-7]{3,4})$/.exec(written.text)?.[1] ?? "", 8);
  return octal <= max ? octal : written.integer(0, max);
}

function modeOf(item: Value): number {
  const mode = fileMode(item.given("mode") ?? item.with("0444"), 0o777);
  return (item.given("uid") ?? item.given("gid")) ? mode | 0o444 : mode;
}

function contentOf(files: Files, definition: Value): Uint8Array {
  const file = definition.given("file");
  const variable = definition.given("environment");
  if (file !== undefined) {
    if ((files.stat(file.path())?.bytes ?? 0) > MAX_BYTES)
      file.fail("the file is larger than 1 MiB", "put it into the image");
    return readFile(files, file);
  }
  const text = variable
    ? (variable.origin.scope.variables.get(variable.text) ??
      variable.fail(
        `the variable ${variable.text} is not set`,
        "set it in the environment or in the file .env",
        "variable",
      ))
    : (definition.get("content")?.text ??
      definition.fail("no content is given", "add file, environment, content or external"));
  return new TextEncoder().encode(text);
}
