import type { ErrorCode } from "@trireme/base";
import type { ExitCode } from "./exit-codes.ts";

/** A class of errors in the catalogue. */
export interface Entry {
  readonly code: ErrorCode;
  /** Defaults to 1. */
  readonly exit?: ExitCode;
  readonly title: string;
  /** Printed unless the error has a more specific fix. */
  readonly fix: string;
  /** The background that `tri explain` prints. */
  readonly details: string;
}
