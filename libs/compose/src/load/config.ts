import type { Value } from "../value.ts";
import type { Project } from "./load.ts";

/** Paths of values that are relative to a compose file. `*` is a name or an index. */
const PATH = /^(?:services\.\*\.(?:build\.context|develop\.watch\.\*\.path)|(?:configs|secrets)\.\*\.file)$/;
/** Paths of values that are always text, whatever they look like. */
const TEXT = /\.(?:environment|labels|annotations|args|command|entrypoint|test|content|driver_opts|options)\b/;
const INTEGER = /\.(?:ports\.\*\.target|replicas|scale|retries|max_attempts|parallelism|soft|hard|ulimits\.\w+)$/;
/** Keys whose effect is already part of the result. */
const RESOLVED = /^(?:name|version|include|services\.\*\.(?:extends|env_file|label_file))$/;
const VARIABLE = /^services\.\*\.(?:environment|build\.args)\./;

/** Returns the merged and interpolated files as one compose file that loads to the same project from any folder. */
export function configOf({ name, root, services }: Project, only?: readonly string[]): Record<string, unknown> {
  const selected = new Map([...services].filter(([key]) => only?.includes(key) ?? true));
  return { name, ...(plain(root.with(new Map(root.fields).set("services", root.with(selected))), "") as object) };
}

function plain(value: Value, path: string): unknown {
  if (value.type === "list") return value.items.map((item) => plain(item, `${path}.*`));
  if (value.type === "null") return null;
  if (value.type === "scalar") return scalar(value, path);
  const isBind = path === "services.*.volumes.*" && value.get("type")?.text === "bind";
  const fields = [...value.fields].flatMap(([key, field]) => {
    const child = path === "" ? key : `${path}.${path.includes(".") || path.startsWith("x-") ? key : "*"}`;
    if (RESOLVED.test(child)) return [];
    const inherited = field.type === "null" && VARIABLE.test(child) ? field.origin.scope.variables.get(key) : undefined;
    const resolved = isBind && key === "source" ? field.path() : inherited;
    return [[key, plain(resolved === undefined ? field : field.with(resolved), child)]];
  });
  return Object.fromEntries(fields);
}

function scalar(value: Value, path: string): unknown {
  const { text } = value;
  if (/^(?:true|false)$/.test(text) && !TEXT.test(path)) return text === "true";
  if (/^(?:0|-?[1-9]\d{0,14})$/.test(text) && INTEGER.test(path) && !TEXT.test(path)) return Number(text);
  const isPath = PATH.test(path) && !/^(?:[\w-]+:|git@)/.test(text);
  return (isPath ? value.path() : text).replaceAll("$", "$$$$");
}
