import { type KubeObject, type Secret, builtInKindOf } from "@trireme/api";
import { isRecord } from "@trireme/base";
import { deepEqual } from "../registry/equality.ts";
import { LAST_APPLIED } from "../registry/field-managers.ts";

/** A value with a longer path is reported as a whole, since each of its fields would repeat the path. */
const MAX_PATH_LENGTH = 256;

/** The values are JSON, or empty if the field is absent. */
export interface FieldChange {
  readonly path: string;
  readonly before: string;
  readonly after: string;
}

/** Returns an object without the metadata that differs between a dry run and a write. */
export function contentOf(object: KubeObject): KubeObject {
  const { uid: _u, resourceVersion: _r, generation: _g, creationTimestamp: _c, ...rest } = object.metadata;
  const { managedFields: _m, ...metadata } = rest;
  return { ...object, metadata };
}

/** Returns the fields that differ. The values of a Secret are masked, since differences end up in logs. */
export function diffOf(before: KubeObject | undefined, after: KubeObject): FieldChange[] {
  const old = before === undefined ? {} : contentOf(masked(before, after, "before"));
  return changesAt("", old, contentOf(masked(after, before, "after")));
}

function changesAt(path: string, before: unknown, after: unknown): FieldChange[] {
  if (path.length <= MAX_PATH_LENGTH && isRecord(before) && isRecord(after)) {
    const old = new Map(Object.entries(before));
    const next = new Map(Object.entries(after));
    return [...new Set([...old.keys(), ...next.keys()])].flatMap((key) => {
      const step = /^\w+$/.test(key) ? `${path && "."}${key}` : `[${key}]`;
      return changesAt(path + step, old.get(key), next.get(key));
    });
  }
  if (path.length <= MAX_PATH_LENGTH && Array.isArray(before) && Array.isArray(after)) {
    const length = Math.max(before.length, after.length);
    return Array.from({ length }, (_, i) => changesAt(`${path}[${i}]`, before[i], after[i])).flat();
  }
  const jsonOf = (value: unknown): string => (value === undefined ? "" : JSON.stringify(value));
  return deepEqual(before, after) ? [] : [{ path, before: jsonOf(before), after: jsonOf(after) }];
}

type Values = Readonly<Record<string, string>> | undefined;

function masked(object: KubeObject, other: KubeObject | undefined, side: string): KubeObject {
  if (builtInKindOf(object) !== "Secret") return object;
  const mask = (own: Values, others: Values, only?: string): Values =>
    own &&
    Object.fromEntries(
      Object.entries(own).map(([key, value]) => {
        if (only !== undefined && key !== only) return [key, value];
        return [key, (others?.[key] ?? value) === value ? "***" : `*** (${side})`];
      }),
    );
  const { data, metadata } = object as Secret;
  const annotations = mask(metadata.annotations, other?.metadata.annotations, LAST_APPLIED);
  const values = mask(data, (other as Secret | undefined)?.data);
  return { ...object, metadata: { ...metadata, annotations }, data: values } as KubeObject;
}
