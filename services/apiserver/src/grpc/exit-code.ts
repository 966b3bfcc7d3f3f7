import { TriremeError } from "@trireme/base";

/** Extracts the exit code from the Status sent on the error stream. */
export function exitCodeOf(text: string): number {
  let status: { status?: string; reason?: string; message?: string; details?: { causes?: Cause[] } };
  try {
    status = JSON.parse(text) as typeof status;
  } catch (cause) {
    throw new TriremeError("InternalError", `the container runtime returned: ${text}`, { cause });
  }
  if (status.status === "Success") return 0;
  const code = status.details?.causes?.find((one) => one.reason === "ExitCode")?.message;
  if (code !== undefined && /^-?\d+$/.test(code)) return Number(code);
  throw new TriremeError("InternalError", status.message ?? `the container runtime returned: ${text}`);
}

interface Cause {
  readonly reason?: string;
  readonly message?: string;
}
