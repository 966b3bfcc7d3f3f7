import { TriremeError } from "@trireme/base";

/** A position in a file. Lines and columns start at 1. */
export interface Place {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  /** Set if the file typically holds credentials, so that errors must not quote it. */
  readonly isSecret?: boolean;
}

export type ComposeErrorKind = "syntax" | "tab" | "key" | "value" | "variable" | "reference" | "file" | "data";

/** An error in a compose project. The location and the fix are separate fields, not part of the message. */
export class ComposeError extends TriremeError {
  readonly kind: ComposeErrorKind;
  /** Undefined if the error is in the options. */
  readonly place: Place | undefined;
  readonly fix: string;

  constructor(kind: ComposeErrorKind, place: Place | undefined, message: string, fix: string) {
    super("BadRequest", message);
    this.kind = kind;
    this.place = place;
    this.fix = fix;
  }
}
