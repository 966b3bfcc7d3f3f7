/**
 * Declares each API kind once: JSON types, protobuf numbers, required fields, merge rules and allowed values. Decoding,
 * validation, patches, OpenAPI and the TypeScript types derive from the declarations. The interface is only needed for
 * types that other code uses.
 *
 * ```ts
 * export const ContainerPort = core("ContainerPort", {
 *   name: str(1),
 *   containerPort: int32(3).required(),
 *   protocol: str(4).oneOf("TCP", "UDP", "SCTP"),
 * });
 * export interface ContainerPort extends Infer<typeof ContainerPort> {}
 * ```
 */
import type { Int64 } from "@trireme/base";

/** Leaf value types. Some, such as `quantity` and `time`, are strings in JSON but messages in protobuf. */
export type Scalar =
  | "string"
  | "bool"
  | "int32"
  | "int64"
  | "double"
  | "quantity"
  | "intOrString"
  | "time"
  | "microTime"
  | "bytes"
  /** A list of strings as the value of a map (`ExtraValue`). */
  | "strings"
  /** Any JSON object, kept unchanged (`fieldsV1`, embedded raw objects). */
  | "any";

interface ScalarTypes {
  string: string;
  bool: boolean;
  int32: number;
  int64: Int64;
  double: number;
  quantity: string;
  intOrString: number | string;
  time: string;
  microTime: string;
  bytes: string;
  strings: readonly string[];
  any: Record<string, unknown>;
}

/**
 * Whether a field must be present. Validation rejects objects that lack a `required` field. An `always` field may be
 * omitted in manifests but is set on every stored object, so it is not optional in TypeScript.
 */
export type Presence = "optional" | "required" | "always";

/** List merge strategy. `keys` lists the fields that identify an element in a map list. */
export interface ListRule {
  readonly type: "atomic" | "set" | "map";
  readonly keys: readonly string[];
  /**
   * Strategic merge patch: undefined replaces the list, "" merges a list of scalars, a field name merges objects by
   * that field.
   */
  readonly patchKey?: string;
}

interface FieldDefinition {
  readonly number: number;
  readonly shape: "one" | "list" | "map";
  readonly of: Scalar | Message;
  readonly rule: ListRule;
  readonly atomic: boolean;
  readonly granular: boolean;
  readonly retainKeys: boolean;
  readonly replace: boolean;
  readonly values: readonly string[] | undefined;
  readonly explicit: boolean;
  readonly neverOmitted: boolean;
  /** Set if the field is inlined in JSON but nested in protobuf: the enclosing message and its field number. */
  readonly embedded: { readonly number: number; readonly message: Message } | undefined;
  /** The type in protobuf, if it differs from the type in JSON. */
  readonly wire?: Message;
  readonly unpublished?: boolean;
  readonly safe?: boolean;
  readonly gate?: { readonly name: string; readonly except: unknown };
}

const ATOMIC: ListRule = { type: "atomic", keys: [] };

/** A field of a message. Immutable: modifiers return a new field. */
export class Field<T, N extends Presence = "optional"> {
  readonly definition: FieldDefinition;
  readonly presence: N;
  /** Type-level only; never set. */
  declare readonly phantom?: T;

  constructor(definition: FieldDefinition, presence: N) {
    this.definition = definition;
    this.presence = presence;
  }

  required(): Field<T, "required"> {
    return new Field<T, "required">(this.definition, "required");
  }

  /** Marks the field as optional in manifests but always present in stored objects. */
  always(): Field<T, "always"> {
    return new Field<T, "always">(this.definition, "always");
  }

  /** Restricts the field to these values. */
  oneOf(...values: string[]): Field<T, N> {
    return this.with({ values });
  }

  /** Marks the field as a Go pointer: its zero value is distinct from unset, so decoding neither adds nor drops it. */
  explicit(): Field<T, N> {
    return this.with({ explicit: true });
  }

  /** Serializes the field even when empty, as Go does for structs and for fields without `omitempty`. */
  neverOmitted(): Field<T, N> {
    return this.with({ neverOmitted: true });
  }

  /** Rejects integers beyond 2^53, so that the value is no bigint. For fields that the server sets or limits anyway. */
  safe(): Field<T extends unknown[] ? number[] : number, N> {
    return new Field({ ...this.definition, safe: true }, this.presence);
  }

  /** Marks a map list keyed by these fields. The first key is also the strategic merge patch key. */
  by(...keys: string[]): Field<T, N> {
    return this.with({ rule: { type: "map", keys, patchKey: keys[0]! } });
  }

  /** Like {@link by}, but strategic merge patches replace the whole list. */
  keyed(...keys: string[]): Field<T, N> {
    return this.with({ rule: { type: "map", keys } });
  }

  /** Strategic merge patches merge the list by this field ("" for scalars); server-side apply treats it as atomic. */
  mergeBy(patchKey: string): Field<T, N> {
    return this.with({ rule: { ...this.definition.rule, patchKey } });
  }

  /** Marks the list as a set of unique scalars. */
  set(): Field<T, N> {
    return this.with({ rule: { ...this.definition.rule, type: "set" } });
  }

  /** Marks a map or message as atomic: server-side apply replaces it as a whole. */
  atomic(): Field<T, N> {
    return this.with({ atomic: true });
  }

  /** Makes server-side apply merge an atomic message by field in this place. */
  granular(): Field<T, N> {
    return this.with({ granular: true });
  }

  /** Allows the `$retainKeys` directive, which strategic merge patches use to clear the other members of a union. */
  retainKeys(): Field<T, N> {
    return this.with({ retainKeys: true });
  }

  /** Makes strategic merge patches replace this message instead of merging its fields. */
  replace(): Field<T, N> {
    return this.with({ replace: true });
  }

  /** Marks the field as part of an embedded protobuf message. Used by {@link inline}. */
  within(number: number, message: Message): Field<T, N> {
    return this.with({ embedded: { number, message } });
  }

  /** Encodes the field's value as this message in protobuf. */
  encodedAs(wire: Message): Field<T, N> {
    return this.with({ wire });
  }

  /** Omits the field from OpenAPI. For fields that Kubernetes has removed, but that stored objects may contain. */
  unpublished(): Field<T, N> {
    return this.with({ unpublished: true });
  }

  /**
   * Marks a field of a Kubernetes feature that Trireme lacks. As with a disabled feature gate, writes drop the field,
   * unless its value is `except`.
   */
  gatedBy(name: string, except?: unknown): Field<T, N> {
    return this.with({ gate: { name, except } });
  }

  /** Returns the name of the disabled feature gate that `value` requires, if any. */
  gateOf(value: unknown): string | undefined {
    const { gate } = this.definition;
    return value === gate?.except ? undefined : gate?.name;
  }

  /** Whether `value` is a zero value that Go's JSON encoder would omit (`omitempty`). */
  omits(value: unknown): boolean {
    const { explicit, neverOmitted, of } = this.definition;
    if (explicit || neverOmitted || of === "intOrString" || this.presence === "required") return false;
    return value === "" || value === 0 || value === false;
  }

  private with(change: Partial<FieldDefinition>): Field<T, N> {
    return new Field<T, N>({ ...this.definition, ...change }, this.presence);
  }
}

export type Fields = Readonly<Record<string, Field<unknown, Presence>>>;

export interface GroupVersionKind {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}

/** The schema of an API kind or nested type. "Message" is meant in the protobuf sense. */
export interface Message<F extends Fields = Fields> {
  /** The package, such as `io.k8s.api.core.v1`; OpenAPI names are `<package>.<name>`. */
  readonly package: string;
  readonly name: string;
  readonly fields: F;
  readonly kind?: GroupVersionKind;
  /** Whether server-side apply replaces the message as a whole (`x-kubernetes-map-type: atomic`). */
  readonly atomic: boolean;
  /** Set if the message's JSON is not an object of its fields, like `MarshalJSON` and `UnmarshalJSON` in Go. */
  readonly json?: {
    marshal(fields: Record<string, unknown>): unknown;
    unmarshal(value: unknown): Record<string, unknown>;
  };
}

type TypeOf<T> = T extends Field<infer V, Presence> ? V : never;
type ValueOf<O> = O extends Scalar ? ScalarTypes[O] : O extends Message<infer F> ? InferFields<F> : never;
type InferFields<F extends Fields> = {
  -readonly [K in keyof F as F[K]["presence"] extends "optional" ? never : K]: TypeOf<F[K]>;
} & {
  -readonly [K in keyof F as F[K]["presence"] extends "optional" ? K : never]?: TypeOf<F[K]>;
};

/** The TypeScript type of a declared message. */
export type Infer<M extends Message> = InferFields<M["fields"]>;

function field<T>(number: number, shape: FieldDefinition["shape"], of: Scalar | Message): Field<T> {
  return new Field<T>(
    {
      number,
      shape,
      of,
      rule: ATOMIC,
      atomic: false,
      granular: false,
      retainKeys: false,
      replace: false,
      values: undefined,
      explicit: false,
      neverOmitted: false,
      embedded: undefined,
    },
    "optional",
  );
}

export const str = (number: number): Field<string> => field(number, "one", "string");
export const bool = (number: number): Field<boolean> => field(number, "one", "bool");
export const int32 = (number: number): Field<number> => field(number, "one", "int32");
/** A 64-bit integer, which is a bigint beyond 2^53. */
export const int64 = (number: number): Field<Int64> => field(number, "one", "int64");
export const double = (number: number): Field<number> => field(number, "one", "double");
/** A quantity such as `500m` or `1Gi`. Numbers are decoded to strings. */
export const quantity = (number: number): Field<string> => field(number, "one", "quantity");
/** An integer or a string, such as a port name or a percentage. */
export const intOrString = (number: number): Field<number | string> => field(number, "one", "intOrString");
/** An RFC 3339 timestamp with second precision. */
export const time = (number: number): Field<string> => field(number, "one", "time");
/** An RFC 3339 timestamp with microsecond precision. */
export const microTime = (number: number): Field<string> => field(number, "one", "microTime");
/** Bytes as base64 text. */
export const bytes = (number: number): Field<string> => field(number, "one", "bytes");
export const anything = (number: number): Field<Record<string, unknown>> => field(number, "one", "any");

export function ref<M extends Message>(number: number, message: M): Field<ValueOf<M>> {
  return field(number, "one", message);
}

/** Like {@link ref}, but makes all nested fields optional. Used for template metadata. */
export function templateOf<M extends Message>(number: number, message: M): Field<Partial<ValueOf<M>>> {
  return field<Partial<ValueOf<M>>>(number, "one", message).neverOmitted();
}

/** Declares a list field. Lists are atomic by default. */
export function list<const O extends Scalar | Message>(number: number, of: O): Field<ValueOf<O>[]> {
  return field(number, "list", of);
}

/** Declares a map field with string keys. */
export function map<const O extends Scalar | Message>(number: number, of: O): Field<Record<string, ValueOf<O>>> {
  return field(number, "map", of);
}

/**
 * Embeds a message, like an embedded Go struct. Its fields are inlined in JSON and nested under `number` in protobuf.
 */
export function inline<F extends Fields>(number: number, message: Message<F>): F {
  const entries = Object.entries(message.fields).map(([name, f]) => [name, f.within(number, message)]);
  return Object.fromEntries(entries) as F;
}

const typeMeta = { apiVersion: str(0), kind: str(0) };

/** Factory for declaring the messages in one API package. */
export interface Package {
  <F extends Fields>(name: string, fields: F): Message<F>;
  /** Declares an atomic message, which server-side apply replaces as a whole. */
  atomic<F extends Fields>(name: string, fields: F): Message<F>;
  kind<F extends Fields>(name: string, fields: F): Message<typeof typeMeta & F>;
}

export function packageOf(name: string, group: string, version: string): Package {
  const declare = <F extends Fields>(message: string, fields: F): Message<F> => {
    return { package: name, name: message, fields, atomic: false };
  };
  return Object.assign(declare, {
    atomic: <F extends Fields>(message: string, fields: F): Message<F> => {
      return { package: name, name: message, fields, atomic: true };
    },
    kind: <F extends Fields>(message: string, fields: F): Message<typeof typeMeta & F> => {
      const gvk = { group, version, kind: message };
      return { package: name, name: message, fields: { ...typeMeta, ...fields }, kind: gvk, atomic: false };
    },
  });
}
