import {
  BUILT_IN,
  type KubeObject,
  RESOURCES,
  type Resource,
  YAML_OPTIONS,
  apiVersionOf,
  decodeStrict,
  repeatedKeys,
  resourceForKind,
} from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import { LineCounter, parseAllDocuments } from "yaml";

/** The resource identifiers needed to build requests. */
export type ManifestResource = Pick<Resource, "group" | "version" | "resource" | "kind" | "namespaced" | "singular">;

/** An object from a manifest file. Built-in kinds have been validated. */
export interface ManifestObject {
  /** Undefined for a custom kind, which is resolved later through discovery or a CRD in the manifests. */
  readonly resource: ManifestResource | undefined;
  /** The object as written in the file, with no defaults applied. */
  readonly object: KubeObject;
  /** Source location as `file:line`, for error messages. */
  readonly place: string;
}

/**
 * Parses all objects in a YAML or JSON file, including List items. Throws a single BadRequest that gives the file, line
 * and field of every problem.
 */
export function parseManifests(file: string, text: string): ManifestObject[] {
  const lines = new LineCounter();
  const documents = parseAllDocuments(text, { ...YAML_OPTIONS, lineCounter: lines, prettyErrors: false });
  const problems: string[] = [];
  const found: ManifestObject[] = [];
  if (!("empty" in documents)) {
    for (const document of documents) {
      const line = lines.linePos(document.contents?.range?.[0] ?? document.range[0]).line;
      for (const error of document.errors) {
        const at = lines.linePos(error.pos[0]);
        problems.push(`${file}:${at.line}:${at.col}: ${error.message}`);
      }
      const repeated = repeatedKeys(document.contents);
      for (const { name, offset } of repeated) {
        const at = lines.linePos(offset);
        problems.push(`${file}:${at.line}:${at.col}: duplicate key "${name}"`);
      }
      if (document.errors.length + repeated.length > 0) continue;
      for (const value of openList(document.toJS({ maxAliasCount: MAX_ALIASES }))) {
        try {
          found.push(checkObject(value, `${file}:${line}`));
        } catch (thrown) {
          problems.push(`${file}:${line}: ${errorFrom(thrown).message}`);
        }
      }
    }
  }
  if (problems.length > 0) throw new TriremeError("BadRequest", problems.join("\n"));
  if (found.length === 0) throw new TriremeError("BadRequest", `${file}: no objects found in this file`);
  return found;
}

/** Limits alias expansion, which can make a document exponentially large. */
const MAX_ALIASES = 1_000;

function openList(value: unknown): unknown[] {
  if (value === null || value === undefined) return [];
  const list = value as { kind?: unknown; items?: unknown };
  if (list.kind === "List" && Array.isArray(list.items)) return list.items as unknown[];
  return [value];
}

function checkObject(value: unknown, place: string): ManifestObject {
  const { apiVersion, kind, metadata } = (value ?? {}) as Record<string, unknown>;
  if (typeof apiVersion !== "string" || typeof kind !== "string") {
    throw new TriremeError("BadRequest", "apiVersion and kind are required, for example apiVersion: v1, kind: Service");
  }
  const resource = resourceForKind(apiVersion, kind);
  const { name } = (metadata ?? {}) as Record<string, unknown>;
  if (typeof name !== "string" || name === "") throw new TriremeError("BadRequest", `${kind}: metadata.name: required`);
  const group = apiVersion.includes("/") ? apiVersion.slice(0, apiVersion.indexOf("/")) : "";
  const isCustom = group.includes(".") && !BUILT_IN.groups.has(group);
  if (resource === undefined && isCustom) return { resource, object: value as KubeObject, place };
  if (resource === undefined) {
    const same = RESOURCES.find((known) => known.kind.toLowerCase() === kind.toLowerCase());
    const hint = same === undefined ? "" : `; use apiVersion ${apiVersionOf(same)} for ${same.kind}`;
    throw new TriremeError("BadRequest", `no kind "${kind}" in version "${apiVersion}"${hint}`);
  }
  try {
    decodeStrict(resource, value, "Strict");
  } catch (thrown) {
    const error = errorFrom(thrown);
    throw new TriremeError("BadRequest", `${kind} "${name}": ${error.message}`, { cause: thrown });
  }
  return { resource, object: value as KubeObject, place };
}
