/**
 * The parts of a release that the project controller and its clients share. Pure: requests go through the
 * port `Api` of libs/api.
 *
 * A client converts its files to a version, shows the result of {@link planRelease}, calls {@link submitRelease}, and passes each later state of the Project to
 * {@link releaseProgress}. It writes no workload itself.
 */
export * from "./deletions.ts";
export * from "./edit.ts";
export { keyOfField } from "./file-terms.ts";
export * from "./lifecycle/states.ts";
export * from "./lifecycle/stored.ts";
export * from "./overrides.ts";
export * from "./pins.ts";
export * from "./plan.ts";
export * from "./planner.ts";
export { checkFolderOwners, writtenFolders } from "./prepare/folder-owners.ts";
export * from "./prepare/manifests.ts";
export * from "./prepare/missing-backups.ts";
export * from "./prepare/ports.ts";
export * from "./prepare/request.ts";
export { mayCreate, readFolders } from "./prepare/storage.ts";
export * from "./prepare/volumes.ts";
export { PROBATION_MS, describeCrashes, withCrashes } from "./lifecycle/crashes.ts";
export * from "./revisions.ts";
export * from "./rollback-data.ts";
export * from "./secrets.ts";
export * from "./selection.ts";
export * from "./service-state.ts";
export * from "./states/grace-periods.ts";
export * from "./states/table.ts";
export * from "./stop.ts";
export * from "./store.ts";
export * from "./stranded.ts";
export * from "./submit.ts";
export * from "./summary/summary.ts";
export * from "./tasks.ts";
export * from "./unchanged.ts";
export * from "./undeclared.ts";
export * from "./verdict.ts";
export * from "./watched.ts";
export * from "./web-codec.ts";
