/** Validates the parts of the record that tenants and nodes write. Their names become paths and arguments. */
import type { Problems } from "../../../values/field-error.ts";
import type { ListedSnapshot, ReplaceRequest, VolumeData } from "./data-schema.ts";

/** The claims that switch together. */
const MAX_CLAIMS = 64;
/** Controllers copy snapshots and their ids into objects that several projects share. */
const MAX_SNAPSHOTS = 1000;
const MAX_ID_LENGTH = 64;
const MAX_TEXT_LENGTH = 2000;
/** Each time up to this can be formatted. */
const MAX_COUNT = 1e15;

function validateName(name: string | undefined, path: string, problems: Problems): void {
  if (name === undefined || /^[a-z0-9][a-z0-9.-]{0,252}$/.test(name)) return;
  problems.invalid(path, name, "must consist of at most 253 lower case letters, digits, '-' and '.'");
}

function validateCount(count: number | undefined, path: string, problems: Problems): void {
  if (count !== undefined && (count < 0 || count > MAX_COUNT))
    problems.invalid(path, count, `must be between 0 and ${MAX_COUNT}`);
}

function validateText(text: string | undefined, path: string, problems: Problems): void {
  if (text !== undefined && text.length > MAX_TEXT_LENGTH) problems.tooLong(path, MAX_TEXT_LENGTH);
}

type Snapshot = Omit<ListedSnapshot, "at"> & { at?: number | undefined; draft?: string | undefined };

function validateSnapshot(snapshot: Snapshot, path: string, problems: Problems): void {
  // The schema's required fields and choices are not enforced in a status.
  if (!snapshot.id) problems.required(`${path}.id`);
  else if (snapshot.id.length > MAX_ID_LENGTH) problems.tooLong(`${path}.id`, MAX_ID_LENGTH);
  for (const key of ["id", "draft", "holder"] as const) validateName(snapshot[key], `${path}.${key}`, problems);
  for (const key of ["at", "bytes"] as const) validateCount(snapshot[key], `${path}.${key}`, problems);
}

function validateSnapshots(snapshots: readonly Snapshot[] = [], path: string, problems: Problems): void {
  if (snapshots.length > MAX_SNAPSHOTS) return problems.tooMany(path, snapshots.length, MAX_SNAPSHOTS);
  for (const [index, snapshot] of snapshots.entries()) validateSnapshot(snapshot, `${path}[${index}]`, problems);
}

export function validateReplaceRequest(request: ReplaceRequest, path: string, problems: Problems): void {
  for (const key of ["id", "ref", "node"] as const) validateName(request[key], `${path}.${key}`, problems);
  const { others = [] } = request;
  if (others.length >= MAX_CLAIMS) return problems.tooMany(`${path}.others`, others.length, MAX_CLAIMS - 1);
  for (const [index, name] of others.entries()) validateName(name, `${path}.others[${index}]`, problems);
}

export function validateVolumeData({ copies, report }: VolumeData, path: string, problems: Problems): void {
  const { fresh, snapshots } = copies ?? {};
  validateSnapshots(snapshots, `${path}.copies.snapshots`, problems);
  if (fresh?.copy) validateSnapshot(fresh.copy, `${path}.copies.fresh.copy`, problems);
  if (fresh?.copy && !fresh.copy.holder) problems.required(`${path}.copies.fresh.copy.holder`);
  validateCount(fresh?.fenceMs, `${path}.copies.fresh.fenceMs`, problems);
  validateText(fresh?.problem, `${path}.copies.fresh.problem`, problems);
  validateSnapshots(report?.snapshots, `${path}.report.snapshots`, problems);
  for (const key of ["id", "phase", "message", "reason"] as const)
    validateText(report?.[key], `${path}.report.${key}`, problems);
}
