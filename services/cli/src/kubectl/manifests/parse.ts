import {
  BUILT_IN,
  type KubeObject,
  RESOURCES,
  type Resource,
  YAML_OPTIONS,
  apiGroupOf,
  apiVersionOf,
  closest,
  decodeStrict,
  isManifestList,
  repeatedKeys,
  resourceForKind,
} from "@trireme/api";
import { type ErrorCause, errorFrom } from "@trireme/base";
import { type Document, LineCounter, parseAllDocuments } from "yaml";
import type { ErrorId } from "../../shared/errors/catalogue.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, type Problem, type SourcePlace, cliError } from "../../shared/errors/problem.ts";
import { findField } from "./locate.ts";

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
  readonly locate?: Locate;
}

/** Returns the source of a field, or of its closest parent in the file. */
type Locate = (field: string, part?: "key" | "value") => SourcePlace;

/** Limits alias expansion, which can make a document exponentially large. */
const MAX_ALIASES = 1_000;

/** Parses all objects in a YAML or JSON file, including List items. Throws a single error with all problems. */
export function parseManifests(file: string, text: string): ManifestObject[] {
  const lines = new LineCounter();
  const redacted = withoutSecrets(text);
  const at = (start: number, end?: number): SourcePlace => {
    const { line, col } = lines.linePos(start);
    const shown = redacted[start] === text[start] ? redacted : "";
    return { file, text: shown, line, column: col, length: end === undefined ? undefined : end - start };
  };
  const problems: Problem[] = [];
  const found: ManifestObject[] = [];
  for (const document of parseAllDocuments(text, { ...YAML_OPTIONS, lineCounter: lines, prettyErrors: false })) {
    const { contents } = document;
    const syntax = syntaxProblems(document, text, at);
    problems.push(...syntax);
    if (syntax.length > 0 || contents === null) continue;
    for (const [prefix, value] of openList(valueOf(document, at(contents.range[0])))) {
      const locate: Locate = (field, part = "value") => {
        const [start = 0, end] = findField(contents, prefix + field, part).range ?? [];
        return at(start, end);
      };
      try {
        found.push(checkObject(value, locate));
      } catch (thrown) {
        problems.push(...problemsOf(thrown, file));
      }
    }
  }
  if (problems.length > 0) throw new CliError(problems);
  if (found.length === 0) throw cliError("not-a-manifest", `${file}: no objects found in this file`, { place: file });
  return found;
}

/** Blanks the documents that contain a Secret, because errors end up in logs. The text need not be valid YAML. */
function withoutSecrets(text: string): string {
  return text
    .split(/^(?=---)/m)
    .map((document) => (/\bkind["']?\s*:\s*["']?Secret\b/.test(document) ? document.replaceAll(/./g, " ") : document))
    .join("");
}

/** Returns the first syntax error, because it causes the later ones, or else the duplicate keys. */
function syntaxProblems(document: Document.Parsed, text: string, at: (offset: number) => SourcePlace): Problem[] {
  const tab = document.errors.find(({ code }) => code === "TAB_AS_INDENT");
  if (tab !== undefined) {
    const lineStart = tab.pos[0] - at(tab.pos[0]).column + 1;
    return [{ id: "yaml-tab", message: tab.message, place: at(Math.max(lineStart, text.indexOf("\t", lineStart))) }];
  }
  const [first] = document.errors;
  if (first !== undefined) return [{ id: "yaml-syntax", message: first.message, place: at(first.pos[0]) }];
  return repeatedKeys(document.contents).map(({ name, offset }) => ({
    id: "duplicate-key",
    message: `duplicate key "${name}"`,
    place: at(offset),
  }));
}

function valueOf(document: Document.Parsed, place: SourcePlace): unknown {
  try {
    return document.toJS({ maxAliasCount: MAX_ALIASES });
  } catch (cause) {
    const fix = "define each anchor (&name) before its aliases (*name), and quote values that start with *";
    throw cliError("yaml-syntax", errorFrom(cause).message, { place, fix, cause });
  }
}

/** Returns the objects of a document, each with the prefix of its field paths. */
function openList(value: unknown): [string, unknown][] {
  if (value === null || value === undefined) return [];
  if (isManifestList(value)) return value.items.map((item, i) => [`items[${i}].`, item]);
  return [["", value]];
}

function checkObject(value: unknown, locate: Locate): ManifestObject {
  const start = locate("");
  const { apiVersion, kind, metadata } = (value ?? {}) as Record<string, unknown>;
  if (typeof apiVersion !== "string" || typeof kind !== "string") {
    const message = "apiVersion and kind are required, for example apiVersion: v1, kind: Service";
    throw cliError("not-a-manifest", message, { place: start });
  }
  const { name } = (metadata ?? {}) as Record<string, unknown>;
  if (typeof name !== "string" || name === "") {
    const fix = "set metadata.name to a string";
    throw cliError("missing-field", `${kind}: metadata.name: required`, { place: locate("metadata.name"), fix });
  }
  const resource = resourceForKind(apiVersion, kind);
  const manifest = { resource, object: value as KubeObject, place: `${start.file}:${start.line}`, locate };
  const group = apiGroupOf(apiVersion);
  if (resource === undefined && group.includes(".") && !BUILT_IN.groups.has(group)) return manifest;
  if (resource === undefined) throw unknownKind(apiVersion, kind, locate);
  try {
    decodeStrict(resource, value, "Strict");
  } catch (cause) {
    throw new CliError(problemsIn(manifest, cause), { cause });
  }
  return manifest;
}

function unknownKind(apiVersion: string, kind: string, locate: Locate): CliError {
  const kinds = RESOURCES.map((known) => known.kind);
  const similar = RESOURCES[kinds.indexOf(closest(kind, kinds) ?? "")];
  const message = `no kind "${kind}" in version "${apiVersion}"`;
  if (similar?.kind === kind) {
    const fix = `use apiVersion ${apiVersionOf(similar)} for ${kind}`;
    return cliError("unknown-kind", message, { place: locate("apiVersion"), fix });
  }
  return cliError("unknown-kind", message, {
    place: locate("kind"),
    fix: similar && `did you mean "${similar.kind}"?`,
  });
}

/** Errors that concern the connection or the cluster, and would repeat for every object. */
const GENERAL: ReadonlySet<ErrorId> = new Set([
  "server-unreachable",
  "certificate-expired",
  "certificate-untrusted",
  "unauthorized",
]);
/** Kubernetes reports unknown fields only in the message. */
const UNKNOWN_FIELD = /(?<=unknown field ")[^"]+|(?<= \.)\S+(?=: field not declared in schema)/g;

/** Converts the rejection of an object to one problem per field. Rethrows errors of the connection. */
export function problemsIn({ object, place, locate }: ManifestObject, thrown: unknown): Problem[] {
  const { message, details } = errorFrom(thrown);
  const subject = `${object.kind} "${object.metadata?.name}"`;
  const suggestions = /\(did you mean (.*)\?\)$/.exec(message)?.[1]?.match(/\w+/g) ?? [];
  const unknown = (message.match(UNKNOWN_FIELD) ?? []).map((field): Problem => {
    const similar = closest(field.slice(field.lastIndexOf(".") + 1), suggestions);
    return {
      id: "unknown-field",
      message: `${subject}: unknown field "${field}"`,
      place: locate?.(field, "key") ?? place,
      fix: similar && `did you mean "${similar}"?`,
    };
  });
  const invalid = (details.causes ?? []).flatMap((cause): Problem[] => {
    if (cause.field === undefined) return [];
    const text = `${subject} is invalid: ${cause.field}: ${cause.message}`;
    return [{ ...classifyField(cause), message: text, place: locate?.(cause.field) ?? place }];
  });
  if (unknown.length + invalid.length > 0) return [...unknown, ...invalid];
  return problemsOf(thrown).map((problem) => {
    if (GENERAL.has(problem.id)) throw thrown;
    const lacksNamespace = problem.id === "not-found" && details.kind === "namespaces";
    return {
      ...problem,
      message: `${subject}: ${problem.message}`,
      place: locate?.(lacksNamespace ? "metadata.namespace" : "metadata.name") ?? place,
      fix: lacksNamespace ? `add a Namespace "${details.name}" to the manifests, or use an existing one` : problem.fix,
    };
  });
}

function classifyField({ reason, message, field = "" }: ErrorCause): Pick<Problem, "id" | "fix"> {
  const name = field.slice(field.lastIndexOf(".") + 1);
  if (reason === "FieldValueRequired") return { id: "missing-field", fix: `set the field "${name}"` };
  if (/immutable|may not change|updates to/.test(message)) return { id: "immutable-field" };
  if (message.includes("port is already allocated")) {
    return { id: "port-in-use", fix: "choose another port; `tri get services -A` shows which Service has this one" };
  }
  if (/^expected a string, got (?!an? (?:list|object|map))/.test(message)) {
    return { id: "invalid-field", fix: "put the value in quotes" };
  }
  const [, rule] = /\b(?:must be|expected) ([^,(]+)(?: \(int\d+\))?(?:$|, got|, inclusive)/.exec(message) ?? [];
  return { id: "invalid-field", fix: rule && `change "${name}" so that it is ${rule}` };
}
