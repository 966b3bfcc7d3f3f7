import { TriremeError } from "@trireme/base";

type Variables = ReadonlyMap<string, string>;

/** The kernel's limit on one argument or `NAME=value` (`MAX_ARG_STRLEN`, execve(2)). */
const MAX_STRING_BYTES = 128 * 1024;
/** The kernel's limit on total argument and environment size: a quarter of the default 8 MiB stack (execve(2)). */
const MAX_TOTAL_BYTES = 2 * 1024 * 1024;
/** Per-string overhead: the NUL terminator and an 8-byte pointer. */
const BYTES_PER_STRING = 9;

/**
 * Expands `$(NAME)` using the first map that defines NAME, and unescapes `$$(NAME)` to `$(NAME)`. Undefined references
 * are left as is. Throws Invalid if the result exceeds the kernel's limit.
 */
export function expand(text: string, ...variables: readonly Variables[]): string {
  let length = text.length;
  return text.replaceAll(/\$\$|\$\(([^()]*)\)/g, (whole, name: string | undefined) => {
    if (whole === "$$") return "$";
    const value = variables.find((map) => map.has(name ?? ""))?.get(name ?? "");
    if (value === undefined) return whole;
    length += value.length - whole.length;
    if (length > MAX_STRING_BYTES) throw tooLong(`"${text.slice(0, 50)}"`);
    return value;
  });
}

/** Tracks the total size of a container's arguments and environment. Also bounds memory use during expansion. */
export class ProgramSize {
  private bytes = 0;

  /** Throws Invalid if the string or the total exceeds the kernel's limit. */
  add(name: string, text: string): void {
    const size = Buffer.byteLength(text) + BYTES_PER_STRING;
    if (size > MAX_STRING_BYTES) throw tooLong(name);
    this.bytes += size;
    if (this.bytes <= MAX_TOTAL_BYTES) return;
    throw new TriremeError(
      "Invalid",
      `the container's command, arguments and environment have more than ${MAX_TOTAL_BYTES} bytes; shorten them, or set enableServiceLinks to false if the namespace has many Services`,
    );
  }
}

function tooLong(name: string): TriremeError {
  const limit = `the kernel's limit of arguments and environment variables`;
  return new TriremeError("Invalid", `${name} has more than ${MAX_STRING_BYTES} bytes, ${limit}`);
}
