import { type KubeObject, stringifyObject } from "@trireme/api";
import { BoundedMap, parseJson } from "@trireme/base";

export type EventType = "ADDED" | "MODIFIED" | "DELETED";

/** The values that selectors compare. */
export interface Attributes {
  readonly labels: Readonly<Record<string, string>> | undefined;
  readonly fields: Readonly<Record<string, string | undefined>>;
}

/** An object that is decoded on demand. */
export interface Encoded {
  readonly decode: () => KubeObject;
  /** Whether the JSON replaces this encoding once it was needed. Otherwise the JSON is encoded for each use. */
  readonly yieldsToJson: boolean;
}

/** A client can request about 30 forms of an object, and keep them all from being collected by polling one. */
const MAX_DERIVATIONS = 4;

/**
 * An object at one revision. Its JSON is encoded on first use and shared by all lists and watches.
 *
 * Invariant: `object` is immutable.
 */
export class StoredObject {
  /** The objects that were decoded within {@link withoutRetaining}. */
  private static transient: StoredObject[] | undefined;

  readonly path: string;
  readonly revision: number;
  /** The bytes that count against the store budget. 0 for a state that no write is based on, such as a view. */
  readonly size: number;
  /** Set by the first selector that reads an encoded object. */
  attributes: Attributes | undefined;
  private kept: KubeObject | undefined;
  private encoded: Encoded | undefined;
  private decoded: { deref(): KubeObject | undefined } | undefined;
  private bytes: Buffer | undefined;
  /** The start and end of `managedFields` in the JSON. */
  private managedFields: readonly [number, number] | undefined;
  private derivations: WeakRef<Map<unknown, unknown>> | undefined;

  /**
   * With `encoded`, the object is optional and is kept only until the next full garbage collection, so {@link object}
   * may return different copies.
   */
  constructor(path: string, object: KubeObject | undefined, revision: number, encoded?: Encoded, size = 0) {
    this.path = path;
    this.revision = revision;
    this.size = size;
    this.encoded = encoded;
    if (encoded === undefined) this.kept = object;
    else if (object !== undefined) this.decoded = new WeakRef(object);
  }

  /** Runs `work`, and then drops the objects that it has decoded, so that they never reach the old generation. */
  static withoutRetaining(work: () => void): void {
    const outer = StoredObject.transient;
    const decoded: StoredObject[] = (StoredObject.transient = []);
    try {
      work();
    } finally {
      StoredObject.transient = outer;
      for (const state of decoded) state.decoded = undefined;
    }
  }

  get isEncoded(): boolean {
    return this.kept === undefined;
  }

  get object(): KubeObject {
    const known = this.kept ?? this.decoded?.deref();
    if (known !== undefined) return known;
    const object = this.readOnce();
    const { transient } = StoredObject;
    this.decoded = transient === undefined ? new WeakRef(object) : { deref: () => object };
    transient?.push(this);
    return object;
  }

  /**
   * Like {@link object}, but does not cache an object that is decoded on demand. The target of a WeakRef survives until
   * the next full garbage collection, so a pass over many objects would otherwise grow the heap by all of them.
   */
  readOnce(): KubeObject {
    const known = this.kept ?? this.decoded?.deref();
    return known ?? this.encoded?.decode() ?? (parseJson(this.bytes!.toString()) as KubeObject);
  }

  get json(): Buffer {
    if (this.bytes !== undefined) return this.bytes;
    const bytes = encode(this.readOnce());
    if (this.encoded?.yieldsToJson === false) return bytes;
    this.encoded = undefined;
    return (this.bytes = bytes);
  }

  /** Returns the parts of {@link json} before and after `metadata.managedFields`. Nothing is copied. */
  jsonWithoutManagedFields(): readonly Buffer[] {
    const { json } = this;
    const [start, end] = (this.managedFields ??= findManagedFields(json, this.readOnce()));
    return [json.subarray(0, start), json.subarray(end)];
  }

  /**
   * Returns what `compute` derives from the object, such as another encoding. The result is shared under `key` until
   * the next full garbage collection, or until newer keys displace it.
   */
  derived<T>(key: unknown, compute: (object: KubeObject) => T): T {
    let known = this.derivations?.deref();
    if (known === undefined) this.derivations = new WeakRef((known = new BoundedMap(MAX_DERIVATIONS)));
    if (!known.has(key)) known.set(key, compute(this.readOnce()));
    return known.get(key) as T;
  }

  /** Frees the JSON unless it is the only form. It is encoded again on the next use. */
  releaseJson(): void {
    if (!this.isEncoded) this.bytes = undefined;
  }
}

/** Serializes to an unpooled buffer, since a long-lived pooled one would keep unrelated data alive. */
function encode(object: KubeObject): Buffer {
  const text = stringifyObject(object);
  const bytes = Buffer.allocUnsafeSlow(Buffer.byteLength(text));
  bytes.write(text);
  return bytes;
}

/** Returns the range of `managedFields` with one adjacent comma, or an empty range if the JSON lacks them. */
function findManagedFields(json: Buffer, { metadata }: KubeObject): [number, number] {
  if (metadata.managedFields === undefined) return [0, 0];
  const member = `"managedFields":${JSON.stringify(metadata.managedFields)}`;
  const start = json.indexOf(member);
  const end = start + Buffer.byteLength(member);
  if (start === -1) return [0, 0];
  return json[start - 1] === COMMA ? [start - 1, end] : [start, json[end] === COMMA ? end + 1 : end];
}

const COMMA = 0x2c;

/** A change to an object. `current` is undefined for a delete, and `previous` is undefined for a create. */
export class StoredEvent {
  readonly revision: number;
  readonly path: string;
  readonly current: StoredObject | undefined;
  readonly previous: StoredObject | undefined;
  readonly bytes: number;
  private deleted: StoredObject | undefined;

  constructor(
    revision: number,
    path: string,
    current: StoredObject | undefined,
    previous: StoredObject | undefined,
    bytes: number,
  ) {
    this.bytes = bytes;
    this.revision = revision;
    this.path = path;
    this.current = current;
    this.previous = previous;
  }

  /** The event type for a watch without a selector. */
  get type(): EventType {
    if (this.current === undefined) return "DELETED";
    return this.previous === undefined ? "ADDED" : "MODIFIED";
  }

  /**
   * Returns the state to send with `type`. For DELETED it is the last state with the revision of the deletion, as in
   * Kubernetes.
   */
  stateFor(type: EventType): StoredObject {
    if (type !== "DELETED") return this.current!;
    this.deleted ??= restamp(this.previous ?? this.current!, this.revision);
    return this.deleted;
  }

  /** Frees the cached JSON of the object versions that this event superseded. */
  releaseJson(): void {
    this.previous?.releaseJson();
    this.deleted = undefined;
  }
}

function restamp(state: StoredObject, revision: number): StoredObject {
  const stamped = (object: KubeObject): KubeObject => ({
    ...object,
    metadata: { ...object.metadata, resourceVersion: String(revision) },
  });
  if (!state.isEncoded) return new StoredObject(state.path, stamped(state.object), revision);
  return new StoredObject(state.path, undefined, revision, { decode: () => stamped(state.object), yieldsToJson: true });
}
