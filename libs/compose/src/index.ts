/**
 * Converts compose files to Kubernetes objects. Pure: callers provide the files and the environment.
 *
 * Callers pass the result of {@link loadProject} to {@link convert}, show the report, and build the listed images before
 * they apply the objects. Both functions throw a {@link ComposeError} for a mistake in the project.
 */
export type * from "./conversion.ts";
export { localBindsOf } from "./convert/storage/bind-sources.ts";
export { REPLACED_PROXY, leftOutServices } from "./convert/proxies/detect.ts";
export { convert } from "./convert/convert.ts";
export { edgesOf, networkOwner } from "./convert/dependencies.ts";
export { type MountPoint, liveMounts } from "./convert/existing.ts";
export * from "./deployed/drift.ts";
export * from "./deployed/next-runs.ts";
export * from "./deployed/edits.ts";
export * from "./deployed/folders.ts";
export * from "./deployed/images.ts";
export * from "./deployed/members.ts";
export * from "./deployed/restrictions.ts";
export * from "./deployed/routes.ts";
export * from "./deployed/revisions.ts";
export * from "./deployed/saved-files.ts";
export { isMovedMount } from "./deployed/moved-mounts.ts";
export * from "./deployed/one-off.ts";
export { parseEnvFile } from "./load/env-file.ts";
export { sharedVolumesOf } from "./deployed/shared-volumes.ts";
export { ComposeError, type ComposeErrorKind, type Place } from "./error.ts";
export { type FileInfo, type Files, isWithin } from "./files.ts";
export { configOf } from "./load/config.ts";
export { type LoadOptions, type Project, loadProject, projectNameOf } from "./load/load.ts";
export * from "./load/sent.ts";
export type { StoredSecret } from "./load/stored-secrets.ts";
export { dnsLabel, isReservedName, serviceName } from "./names.ts";
export { type WatchRule, watchRulesOf } from "./watch.ts";
export { foldersOf } from "./convert/storage/bind-sources.ts";
