/**
 * The administrator's additions to containerd's configuration. They are merged here, because the `imports` of
 * containerd 1.x replace the whole section of a plugin.
 */
import { readFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { TriremeError, errorFrom, isRecord } from "@trireme/base";
import { writePrivateFile } from "@trireme/pki";
import { tryProgramSync } from "@trireme/system";
import { parse, stringify } from "smol-toml";

const CHECK_TIMEOUT_MS = 60_000;

/** TOML distinguishes integers from floats, and containerd rejects the wrong one. */
const PARSE_OPTIONS = { integersAsBigInt: true };

const DISABLED = "disabled_plugins";
const LEGACY_CRI = "io.containerd.grpc.v1.cri";

type Table = Record<string, unknown>;

export interface DropIn {
  readonly path: string;
  readonly text: string;
}

/**
 * Returns `config` with the `*.toml` files of a directory, in the order of their names. Throws Invalid if a file is
 * malformed, changes a value of `config`, or containerd rejects the result.
 */
export function withDropIns(config: string, dir: string): string {
  const names = readdirSync(dir).filter((name) => name.endsWith(".toml"));
  if (names.length === 0) return config;
  const dropIns = names.toSorted().map((name) => join(dir, name));
  const merged = mergeDropIns(
    config,
    dropIns.map((path) => ({ path, text: readFileSync(path, "utf8") })),
  );
  const candidate = `${dir}.check`;
  writePrivateFile(candidate, merged);
  const { code, stderr } = tryProgramSync(["containerd", "-c", candidate, "config", "dump"], {
    timeout: CHECK_TIMEOUT_MS,
  });
  rmSync(candidate);
  if (code === 0) return merged;
  throw new TriremeError("Invalid", `containerd rejects the files in ${dir}: ${stderr.trim()}`);
}

/**
 * Merges tables key by key. A later drop-in overrides an earlier one, but none may change `config`. A drop-in can
 * disable further plugins, and enables only a snapshotter that it selects. Pure.
 */
export function mergeDropIns(config: string, dropIns: readonly DropIn[]): string {
  const own = parse(config, PARSE_OPTIONS);
  let merged: Table = own;
  for (const { path, text } of dropIns) {
    try {
      const added = parse(text, PARSE_OPTIONS);
      if (Number(own["version"]) > 2) rejectMovedKeys(added);
      merged = merge(merged, added, own, []);
    } catch (cause) {
      const { message, details } = errorFrom(cause);
      throw new TriremeError("Invalid", `${path}: ${message}`, { cause, details });
    }
  }
  const selected = snapshottersOf(merged).flatMap((name) =>
    ["snapshotter", "differ"].map((type) => `io.containerd.${type}.v1.${name}`),
  );
  merged[DISABLED] = (merged[DISABLED] as string[]).filter((id) => !selected.includes(id));
  return `${stringify(merged, { numbersAsFloat: true })}\n`;
}

/** containerd 2 has moved all settings of the CRI but those of its servers, and would ignore them. */
function rejectMovedKeys({ plugins }: Table): void {
  const cri = isTable(plugins) ? plugins[LEGACY_CRI] : undefined;
  const moved = Object.keys(isTable(cri) ? cri : {}).find((key) => !/stream|tcp_service/.test(key));
  if (moved === undefined) return;
  throw new TriremeError("Invalid", `containerd 2 ignores plugins."${LEGACY_CRI}".${moved}`, {
    fix: 'move it to plugins."io.containerd.cri.v1.runtime" or plugins."io.containerd.cri.v1.images"',
  });
}

function merge(base: Table, added: Table, own: Table, parents: readonly string[]): Table {
  const entries = Object.entries(added).map(([key, value]) => {
    // containerd 2 ignores the case of keys.
    const present = base[key];
    const fixed = own[key] ?? own[key.toLowerCase()];
    const keys = [...parents, key.includes(".") ? `"${key}"` : key];
    if (isTable(present) && isTable(value)) return [key, merge(present, value, isTable(fixed) ? fixed : {}, keys)];
    if (key === DISABLED && Array.isArray(present)) return [key, [...new Set(present.concat(value))]];
    if (fixed === undefined || isDeepStrictEqual(fixed, value)) return [key, value];
    throw new TriremeError("Invalid", `${keys.join(".")} is set by Trireme and cannot be changed`, {
      fix: "remove it",
    });
  });
  return { ...base, ...(Object.fromEntries(entries) as Table) };
}

function snapshottersOf(table: Table): unknown[] {
  return Object.entries(table).flatMap(([key, value]) =>
    isTable(value) ? snapshottersOf(value) : key === "snapshotter" ? [value] : [],
  );
}

function isTable(value: unknown): value is Table {
  return isRecord(value) && !(value instanceof Date);
}
