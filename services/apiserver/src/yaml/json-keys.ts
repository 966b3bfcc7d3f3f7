import { TriremeError } from "@trireme/base";

/** Maximum nesting depth. Deeper than any real object, but shallow enough not to overflow the stack. */
const MAX_NESTING = 1000;

/** Maximum number of duplicate keys reported, as in Kubernetes. */
const MAX_REPEATED = 100;

/** Bounds the characters of all paths that are built. One key may repeat many times, below keys of any length. */
const MAX_PATH_CHARACTERS = 100_000;

/** An object or array that is currently being scanned. */
interface Frame {
  /** Keys seen so far in this object. Undefined for arrays. */
  readonly keys: Set<string> | undefined;
  /** The current key or index. */
  at: string | number;
}

/**
 * Returns the paths of duplicate keys in valid JSON, such as `spec.containers[0].name`: `JSON.parse` keeps only the
 * last value. Throws BadRequest if the text is nested deeper than {@link MAX_NESTING}.
 */
export function repeatedJsonKeys(text: string): ReadonlySet<string> {
  const open: Frame[] = [];
  const repeated = new Set<string>();
  let isKeyNext = false;
  let characters = 0;
  for (let at = 0; at < text.length; at++) {
    switch (text.charCodeAt(at)) {
      case QUOTE: {
        const start = at;
        at = endOfString(text, at);
        if (!isKeyNext) break;
        isKeyNext = false;
        const frame = open.at(-1)!;
        frame.at = keyIn(text, start, at);
        if (frame.keys!.has(frame.at) && repeated.size < MAX_REPEATED && characters < MAX_PATH_CHARACTERS) {
          const path = pathOf(open);
          characters += open.length + path.length;
          repeated.add(path);
        }
        frame.keys!.add(frame.at);
        break;
      }
      case OPEN_OBJECT:
      case OPEN_ARRAY: {
        isKeyNext = text.charCodeAt(at) === OPEN_OBJECT;
        if (open.push({ keys: isKeyNext ? new Set() : undefined, at: 0 }) > MAX_NESTING) {
          throw new TriremeError("BadRequest", `the body is nested deeper than ${MAX_NESTING} levels`);
        }
        break;
      }
      case CLOSE_OBJECT:
      case CLOSE_ARRAY:
        open.pop();
        isKeyNext = false;
        break;
      case COMMA: {
        const frame = open.at(-1)!;
        if (typeof frame.at === "number") frame.at += 1;
        isKeyNext = frame.keys !== undefined;
        break;
      }
    }
  }
  return repeated;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;

/** Returns the position of the closing quote of the string that starts at `start`. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); ; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(end - 1 - backslashes) === BACKSLASH) backslashes += 1;
    if (backslashes % 2 === 0) return end;
  }
}

function keyIn(text: string, start: number, end: number): string {
  const key = text.slice(start + 1, end);
  return key.includes("\\") ? (JSON.parse(text.slice(start, end + 1)) as string) : key;
}

function pathOf(open: readonly Frame[]): string {
  let path = "";
  for (const { keys, at } of open) path += keys === undefined ? `[${at}]` : path === "" ? at : `.${at}`;
  return path;
}
