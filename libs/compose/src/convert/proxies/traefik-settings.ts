import { TomlError, parse as parseToml } from "smol-toml";
import { resolvePath } from "../../files.ts";
import type { Project } from "../../load/load.ts";
import { parseFile } from "../../load/parse.ts";
import { splitWords } from "../../load/short-syntax.ts";
import type { Value } from "../../value.ts";
import { variablesOf } from "../environment.ts";
import { TRAEFIK_FILE, TRAEFIK_OPTIONS, checkKnown, failUnknown } from "./known.ts";
import { type MountedFile, knownFiles, mountedFiles } from "./mounted-files.ts";
import { listOf } from "./route.ts";

type Entry = readonly [key: string, value: Value];

/** Traefik's options in the form of its labels: dotted keys in lower case, and lists separated by commas. */
export class Settings {
  readonly entries: ReadonlyMap<string, Value>;

  constructor(entries: Iterable<Entry> = []) {
    this.entries = new Map([...entries].map(([key, value]) => [key.toLowerCase(), value]));
  }

  text(key: string): string | undefined {
    return this.entries.get(key)?.text.trim() || undefined;
  }

  isTrue(key: string): boolean {
    return /^(?:true|t|1)$/i.test(this.text(key) ?? "");
  }

  /** Returns whether the key or one below it is set, and the key is not false. */
  has(key: string): boolean {
    return this.text(key)?.toLowerCase() !== "false" && (this.entries.has(key) || this.below(key).entries.size > 0);
  }

  list(key: string): string[] {
    return [...this.entries].flatMap(([name, { text }]) => (name.replace(/\[\d+\]$/, "") === key ? listOf(text) : []));
  }

  below(key: string): Settings {
    const own = [...this.entries].filter(([name]) => name.startsWith(`${key}.`));
    return new Settings(own.map(([name, value]) => [name.slice(key.length + 1), value]));
  }

  /** Returns the first parts of the keys. */
  get names(): string[] {
    return [...new Set([...this.entries.keys()].map((key) => key.split(".")[0]!))];
  }
}

export const labelsOf = (source: Value): Entry[] => [...source.entries("labels"), ...source.entries("deploy.labels")];

/** The sections of the provider `file`. One file may have both these and the options. */
const isDynamic = ([key]: Entry): boolean => /^(?:http|tcp|udp|tls)(?:\.|$)/i.test(key);

/** Fails if a key has two values, of which the one that is dropped may be a restriction. */
export function unambiguous(entries: readonly Entry[]): Settings {
  const settings = new Settings(entries);
  for (const [key, at] of entries) {
    if (settings.entries.get(key.toLowerCase())!.text !== at.text)
      at.fail(`${key} is set twice, with different values`, "remove one of them");
  }
  return settings;
}

/** Returns the flags of a command, and its other words. */
export function flagsOf(source: Value): { readonly flags: Entry[]; readonly others: Value[] } {
  const words = ["entrypoint", "command"].flatMap((key) => {
    const value = source.get(key);
    return value === undefined ? [] : splitWords(value).words.map((word) => value.with(word.trim()));
  });
  const flags: Entry[] = [];
  const others: Value[] = [];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, name, text] = /^--([^=\s]+)(?:=(.*))?$/s.exec(word.text) ?? [];
    if (name === undefined) others.push(word);
    else if (text !== undefined) flags.push([name, word.with(text)]);
    else flags.push([name, words[0]?.text.startsWith("-") === false ? words.shift()! : word.with("true")]);
  }
  return { flags, others };
}

/** Resolves a path in the proxy's container. */
export const pathIn = (source: Value, path: string): string =>
  resolvePath(source.get("working_dir")?.text ?? "/", path);

function givenOptions(source: Value) {
  const variables = variablesOf(source, "environment").flatMap(([name, text]): Entry[] => {
    const at = source.require("environment").fields.get(name)!.with(text);
    return name.startsWith("TRAEFIK_") ? [[name.slice("TRAEFIK_".length).replaceAll("_", ".").toLowerCase(), at]] : [];
  });
  // A repeated flag extends a list.
  const flags = flagsOf(source).flags.map(([key, at], index): Entry => [
    /\.middlewares$/i.test(key) ? `${key}[${index}]` : key,
    at,
  ]);
  return { variables, flags, configFile: new Settings([...variables, ...flags]).entries.get("configfile") };
}

/** Returns the paths at which Traefik looks for its options, in its order. */
function configPaths(source: Value, given: Value | undefined): string[] {
  const variables = new Map(variablesOf(source, "environment"));
  const home = `${variables.get("HOME") ?? "/root"}/.config`;
  const defaults = ["/etc/traefik", variables.get("XDG_CONFIG_HOME") ?? "", home, "."].flatMap((folder) =>
    ["toml", "yaml", "yml"].map((end) => `${folder}/traefik.${end}`),
  );
  return (given ? [given.text] : defaults).map((path) => pathIn(source, path));
}

function configFileOf(project: Project, source: Value, given: Value | undefined): MountedFile | undefined {
  const found = configPaths(source, given).flatMap((path) => mountedFiles(project, source, path));
  return found.find(({ isUnknown }) => !isUnknown);
}

/** Returns the options of a Traefik service from its variables, its command and its configuration file. */
export function staticSettings(project: Project, source: Value): Settings {
  const { configFile, flags, variables } = givenOptions(source);
  const file = configFileOf(project, source, configFile);
  const options = [...flags, ...(file ? entriesOfFile(file).filter((entry) => !isDynamic(entry)) : [])];
  // Beside other options, Traefik reads no variables. Those such as TRAEFIK_DOMAIN then belong to the user.
  const isOption = ([key]: Entry): boolean => key.includes(".") && TRAEFIK_OPTIONS(key.split(".")[0]!, "");
  return new Settings([...(options.length > 0 ? variables.filter(isOption) : variables), ...options]);
}

/** Returns {@link staticSettings}. Fails unless all options can be read, and are known. */
export function checkedSettings(project: Project, source: Value): Settings {
  const script = flagsOf(source).others.find(({ text }) => !/^(?:(?:\/.*\/|\/)?traefik|\/entrypoint\.sh|)$/.test(text));
  if (script) failUnknown(script, `"${script.text}" in Traefik's command`);
  const { configFile } = givenOptions(source);
  if (configFileOf(project, source, configFile) === undefined) {
    for (const path of configPaths(source, configFile)) knownFiles(project, source, path);
    configFile?.fail(
      `${configFile.text} may restrict access, and is not mounted`,
      "mount it from the project's folder",
    );
  }
  const options = staticSettings(project, source);
  checkKnown(options.entries, TRAEFIK_OPTIONS, (key) => `Traefik's option ${key}`);
  return options;
}

/** Returns the content of the provider `file`. Fails unless all of it can be read, and is known. */
export function fileSettings(project: Project, source: Value, options: Settings): Settings {
  const filesOf = (key: string): MountedFile[] => {
    const path = options.text(`providers.file.${key}`);
    return path === undefined ? [] : mountedFiles(project, source, pathIn(source, path));
  };
  // A mount whose files are unknown may be a folder, unless it has a name such as acme.json.
  const hasSettings = ({ isUnknown, target }: MountedFile): boolean =>
    isUnknown ? !/\.(?:json|log|pem|crt|key)$/.test(target) : /\.(?:ya?ml|toml)$/i.test(target);
  const files = [...filesOf("filename"), ...filesOf("directory").filter(hasSettings)];
  const entries = files.flatMap(entriesOfFile).filter(isDynamic);
  const all = new Settings(entries);
  checkKnown(all.entries, TRAEFIK_FILE, (key) => `Traefik's setting ${key}`);
  unambiguous(entries.filter(([key]) => /^http\.middlewares\./i.test(key)));
  return all;
}

function entriesOfFile({ mount, path, read, target }: MountedFile): Entry[] {
  const text = read();
  // Such actions decide which settings exist, also from within a comment.
  if (/\{\{-?\s*(?:if|range|with|define|template|block)\b/.test(text.replaceAll(/defaultRule.*/gi, "")))
    mount.fail(`${target} is a template, whose result may restrict access`, "replace the template with its result");
  const documents = /\.toml$/i.test(target)
    ? [tomlDocument(text, target, mount)]
    : parseFile(path, text, mount.origin.scope, (same) => same);
  return documents.flatMap((document) => (document.fields.size > 0 ? flatten(document, []) : []));
}

function flatten(value: Value, path: readonly string[]): Entry[] {
  if (value.fields.size > 0) return [...value.fields].flatMap(([key, field]) => flatten(field, [...path, key]));
  return [[path.join("."), value.type === "list" ? value.with(value.items.map(({ text }) => text).join(",")) : value]];
}

/** Returns the content of a TOML file, whose values all have the place of its mount. */
function tomlDocument(text: string, target: string, mount: Value): Value {
  const valueOf = (data: unknown): Value => {
    if (Array.isArray(data)) return mount.with(data.map(valueOf));
    if (typeof data !== "object" || data === null) return mount.with(String(data));
    return mount.with(new Map(Object.entries(data).map(([key, field]) => [key, valueOf(field)])));
  };
  try {
    return valueOf(parseToml(text));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    // The parser's message quotes lines, which may have passwords.
    return mount.fail(`line ${error.line} of ${target} is not valid TOML`, "correct that line");
  }
}
