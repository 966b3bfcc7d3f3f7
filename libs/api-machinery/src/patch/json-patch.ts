import { MAX_DEPTH, NumericMaps, checkPatch, isObject, jsonEqual } from "@trireme/api";
import { TriremeError } from "@trireme/base";

/** Maximum number of operations in a patch, as in Kubernetes. */
const MAX_OPERATIONS = 10_000;
/** Maximum number of bytes added by `copy` operations, as in Kubernetes. Copying a copy doubles the size each time. */
const MAX_COPIED = 3 * 1024 * 1024;
/** Estimated memory overhead per value, in bytes. */
const VALUE_BYTES = 20;
/** Maximum number of list elements shifted by insertions and removals. */
const MAX_SHIFTED = 10_000_000;

/** Holds the document under a key, so that the root can be replaced like any other value. */
interface Root {
  value: unknown;
  /** List elements shifted so far. */
  shifted: number;
}

interface Operation {
  readonly op: string;
  readonly path: string;
  readonly from?: unknown;
  readonly value?: unknown;
}

/**
 * Applies a JSON patch (RFC 6902). Does not modify its inputs. Throws Invalid if a path is missing or a test fails. With
 * `skipsIfTestFails`, a failed test returns the document unchanged.
 */
export function jsonPatch(document: unknown, operations: unknown, { skipsIfTestFails = false } = {}): unknown {
  if (!Array.isArray(operations)) throw new TriremeError("BadRequest", "a JSON patch must be a list of operations");
  if (operations.length > MAX_OPERATIONS) {
    throw new TriremeError(
      "RequestEntityTooLarge",
      `a JSON patch may have at most ${MAX_OPERATIONS} operations, got ${operations.length}`,
    );
  }
  checkPatch(operations);
  const root = { value: structuredClone(document), shifted: 0 };
  let copied = 0;
  const numericMaps = new NumericMaps();
  for (const [index, raw] of operations.entries()) {
    const operation = readOperation(raw, index);
    const at = new Pointer(root, operation.path, index);
    switch (operation.op) {
      case "add":
        at.add(structuredClone(operation.value));
        break;
      case "replace":
        at.getOrNull();
        at.replace(structuredClone(operation.value));
        break;
      case "remove":
        at.remove();
        break;
      case "test":
        if (jsonEqual(at.getOrNull(), operation.value ?? null)) break;
        return skipsIfTestFails ? document : fail(index, `test failed: the value at "${operation.path}" differs`);
      case "move": {
        const from = pointerFrom(root, operation, index);
        if (operation.path.startsWith(`${String(operation.from)}/`)) fail(index, "cannot move a value into itself");
        at.add(from.remove());
        break;
      }
      case "copy": {
        const value = pointerFrom(root, operation, index).get();
        copied += sizeOf(value);
        if (copied > MAX_COPIED) {
          throw new TriremeError("RequestEntityTooLarge", `a JSON patch may copy at most ${MAX_COPIED} bytes`);
        }
        const copy = structuredClone(value);
        numericMaps.addAll(copy);
        at.add(copy);
        break;
      }
      default:
        throw new TriremeError("BadRequest", `operation ${index}: "${operation.op}" is not a JSON patch operation`);
    }
  }
  return root.value;
}

function readOperation(raw: unknown, index: number): Operation {
  if (!isObject(raw) || typeof raw["op"] !== "string" || typeof raw["path"] !== "string") {
    throw new TriremeError("BadRequest", `operation ${index}: "op" and "path" are required`);
  }
  return raw as unknown as Operation;
}

function pointerFrom(root: Root, operation: Operation, index: number): Pointer {
  if (typeof operation.from !== "string")
    throw new TriremeError("BadRequest", `operation ${index}: "from" is required`);
  return new Pointer(root, operation.from, index);
}

function fail(index: number, why: string): never {
  throw new TriremeError("Invalid", `the JSON patch cannot be applied: operation ${index}: ${why}`);
}

/** A JSON pointer, resolved to its parent container and final key. */
class Pointer {
  private readonly root: Root;
  private readonly container: unknown;
  private readonly key: string;
  private readonly path: string;
  private readonly index: number;

  constructor(root: Root, path: string, index: number) {
    this.root = root;
    this.path = path;
    this.index = index;
    if (path !== "" && !path.startsWith("/")) fail(index, `"${path}" is not a JSON pointer: it must start with "/"`);
    const segments = path
      .split("/")
      .slice(1)
      .map((segment) => segment.replaceAll("~1", "/").replaceAll("~0", "~"));
    let container: unknown = root;
    let key = "value";
    for (const segment of segments) {
      if (segment === "__proto__") fail(index, `"${path}" contains a key that is not allowed`);
      container = this.child(container, key);
      key = segment;
    }
    this.container = container;
    this.key = key;
  }

  get(): unknown {
    return this.child(this.container, this.key);
  }

  /** Returns the value, or null for a missing object field. This follows Kubernetes rather than RFC 6902. */
  getOrNull(): unknown {
    return isObject(this.container) && !Object.hasOwn(this.container, this.key) ? null : this.get();
  }

  add(value: unknown): void {
    if (Array.isArray(this.container)) {
      const at = this.key === "-" ? this.container.length : this.position(this.container.length);
      this.shift(this.container.length - at);
      this.container.splice(at, 0, value);
    } else if (isObject(this.container)) {
      this.container[this.key] = value;
    } else {
      this.missing();
    }
  }

  replace(value: unknown): void {
    if (Array.isArray(this.container)) this.container[this.position(this.container.length - 1)] = value;
    else (this.container as Record<string, unknown>)[this.key] = value;
  }

  remove(): unknown {
    const value = this.get();
    if (Array.isArray(this.container)) {
      const at = this.position(this.container.length - 1);
      this.shift(this.container.length - at);
      this.container.splice(at, 1);
    } else {
      delete (this.container as Record<string, unknown>)[this.key];
    }
    return value;
  }

  private shift(count: number): void {
    this.root.shifted += count;
    if (this.root.shifted <= MAX_SHIFTED) return;
    throw new TriremeError("RequestEntityTooLarge", `a JSON patch may shift at most ${MAX_SHIFTED} list elements`);
  }

  private child(container: unknown, key: string): unknown {
    if (Array.isArray(container)) {
      if (!/^(0|[1-9]\d*)$/.test(key) || Number(key) >= container.length) this.missing();
      return container[Number(key)];
    }
    if (!isObject(container) || !Object.hasOwn(container, key)) this.missing();
    return (container as Record<string, unknown>)[key];
  }

  private position(last: number): number {
    if (!/^(0|[1-9]\d*)$/.test(this.key) || Number(this.key) > last) this.missing();
    return Number(this.key);
  }

  private missing(): never {
    fail(this.index, `path "${this.path}" does not exist`);
  }
}

/** Estimates a value's memory usage in bytes. Throws BadRequest if `move` operations have nested it too deeply. */
function sizeOf(value: unknown, depth = 0): number {
  if (typeof value === "string") return value.length + VALUE_BYTES;
  if (typeof value !== "object" || value === null) return VALUE_BYTES;
  if (depth > MAX_DEPTH) throw new TriremeError("BadRequest", `the patch nests values deeper than ${MAX_DEPTH} levels`);
  return Object.entries(value).reduce((sum, [key, item]) => sum + key.length + sizeOf(item, depth + 1), VALUE_BYTES);
}
