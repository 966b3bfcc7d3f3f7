export type * from "./conversion.ts";
export { ComposeError, type ComposeErrorKind, type Place } from "./error.ts";
