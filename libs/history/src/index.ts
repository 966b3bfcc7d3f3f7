/**
 * The APIs that read the past: changes and events, logs of ended pods, post-mortems and usage. Also plans and runs the undo
 * of a change. Pure: callers provide a function that sends requests.
 *
 * Times are milliseconds since the epoch. The query parameters of each path are the fields of its query type.
 */
export { CHANGE_PATH, HISTORY_PATH, byObject, qualifiedResource } from "./changes.ts";
export type * from "./changes.ts";

export * from "./node-queries.ts";
export * from "./node-records.ts";
export { suspectsOf } from "./suspects.ts";

export { groupByCommand, isCommandId, isOfProject, isOfRevision, readEntry } from "./commands.ts";
export { describeEntry } from "./describe.ts";
export { readChange, readHistory } from "./read.ts";

export { lastCommand, planUndo } from "./undo/command.ts";
export { needsRollback } from "./undo/releases.ts";
export { runUndo } from "./undo/run.ts";
export { describeObject, desiredState } from "./undo/state.ts";
export type * from "./undo/types.ts";
