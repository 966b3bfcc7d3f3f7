// The client of Trireme's gRPC API. README.md describes it for users.
export { connect } from "./connect.ts";
export * from "./errors.ts";
export * from "./gen/kinds.ts";
export type * from "./types.ts";
