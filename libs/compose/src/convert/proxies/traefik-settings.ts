import { ComposeError } from "../../error.ts";
import { resolvePath } from "../../files.ts";
import type { Project } from "../../load/load.ts";
import { parseFile } from "../../load/parse.ts";
import { splitWords } from "../../load/short-syntax.ts";
import type { Value } from "../../value.ts";
import { variablesOf } from "../environment.ts";
import { type MountedFile, mountedFiles } from "./mounted-files.ts";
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
    return this.text(key)?.toLowerCase() === "true";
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

/** Returns the options of a Traefik service from its variables, its command and its configuration file. */
export function staticSettings(project: Project, source: Value): Settings {
  const variables = variablesOf(source, "environment").flatMap(([name, text]): Entry[] =>
    name.startsWith("TRAEFIK_") ? [[name.slice("TRAEFIK_".length).replaceAll("_", "."), source.with(text)]] : [],
  );
  const flags = ["entrypoint", "command"].flatMap((key) => {
    const value = source.get(key);
    const words = value === undefined ? [] : splitWords(value).words;
    return words.flatMap((word, at): Entry[] => {
      const [, name, text] = /^--([^=\s]+)(?:=(.*))?$/s.exec(word.trim()) ?? [];
      const next = words[at + 1] ?? "-";
      return name === undefined ? [] : [[name, value!.with(text ?? (next.startsWith("-") ? "true" : next))]];
    });
  });
  const given = new Settings([...variables, ...flags]).text("configfile");
  const defaults = ["/etc/traefik", ""].flatMap((folder) =>
    ["yml", "yaml", "toml"].map((end) => `${folder}/traefik.${end}`),
  );
  const [file] = (given ? [given] : defaults).flatMap((path) => mountedFiles(project, source, resolvePath("/", path)));
  return new Settings([...variables, ...flags, ...(file ? entriesOfFile(file) : [])]);
}

/** Returns the content of the provider `file`. */
export function fileSettings(project: Project, source: Value, options: Settings): Settings {
  const paths = ["filename", "directory"].flatMap((key) => options.text(`providers.file.${key}`) ?? []);
  const files = paths.flatMap((path) => mountedFiles(project, source, resolvePath("/", path)));
  return new Settings(
    files
      .filter(({ target }) => /\.(?:ya?ml|toml)$/.test(target))
      .flatMap((file) => {
        try {
          return entriesOfFile(file);
        } catch (error) {
          // The file may be a Go template. Its middlewares are then undefined, which fails the routers that use them.
          if (error instanceof ComposeError) return [];
          throw error;
        }
      }),
  );
}

function entriesOfFile({ mount, path, read, target }: MountedFile): Entry[] {
  if (target.endsWith(".toml")) return tomlEntries(read(), mount);
  return parseFile(path, read(), mount.origin.scope, (text) => text).flatMap((document) => flatten(document, []));
}

function flatten(value: Value, path: readonly string[]): Entry[] {
  if (value.fields.size > 0) return [...value.fields].flatMap(([key, field]) => flatten(field, [...path, key]));
  return [[path.join("."), value.type === "list" ? value.with(value.items.map(({ text }) => text).join(",")) : value]];
}

const TOML_ITEM = /^\s*(?:\[+([^\]\n]+)\]|([\w."-]+)\s*=\s*(\[[^\]]*\]|"[^"\n]*"|'[^'\n]*'|[^\s#]+))/gm;

/** Reads the tables, scalars and lists of strings of a TOML file. */
function tomlEntries(text: string, at: Value): Entry[] {
  let table = "";
  return [...text.replaceAll(/^\s*#.*/gm, "").matchAll(TOML_ITEM)].map(([, header, key = "", value = ""]) => {
    table = header ?? table;
    const strings = [...value.matchAll(/"([^"]*)"|'([^']*)'/g)].map(([, double, single]) => double ?? single);
    const name = [table, key].filter(Boolean).join(".").replaceAll('"', "");
    return [name, at.with(strings.length > 0 ? strings.join(",") : value)];
  });
}
