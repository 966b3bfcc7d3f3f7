/**
 * Trireme's fields of volumes and claims: the record of whose data counts, and the requests that change it.
 * `kubectl explain pv.status.data` describes the fields. Times are milliseconds since 1970.
 */
import {
  type Field,
  type Fields,
  type Infer,
  type Message,
  bool,
  int64,
  list,
  packageOf,
  ref,
  str,
} from "../../../schema/message.ts";

/** The protobuf number of these fields, far above those that Kubernetes assigns. */
export const OWN_FIELD = 1000;

export const REPLACEMENT_SOURCES = ["snapshot", "upload", "kept", "move", "class"] as const;
export const REPLACEMENT_PHASE_ORDER = [
  "Checking",
  "Receiving",
  "Sending",
  "Preparing",
  "Stopping",
  "SendingChanges",
  "Confirming",
  "Switching",
  "Done",
  "Failed",
] as const;

type Frozen<T> = T extends (infer Item)[] ? readonly Item[] : T;
/** Makes lists read-only, and lets code remove an optional field by setting it to undefined. */
type Updatable<F extends Fields> = {
  [K in keyof F]: F[K] extends Field<infer T, infer N>
    ? Field<N extends "optional" ? Frozen<T> | undefined : Frozen<T>, N>
    : never;
};

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");
const message = <F extends Fields>(name: string, fields: F) =>
  trireme.atomic(name, fields) as unknown as Message<Updatable<F>>;

const text = (number: number) => str(number).required();
const count = (number: number) => int64(number).safe().neverOmitted().always();
const optionalCount = (number: number) => int64(number).safe().explicit();
const choice = <const T extends string>(number: number, values: readonly T[]) =>
  str(number).oneOf(...values) as Field<T>;

export const ReplaceRequest = message("ReplaceRequest", {
  id: text(1),
  source: choice(2, REPLACEMENT_SOURCES).required(),
  ref: str(3),
  node: str(4),
  others: list(5, "string"),
  ifEmpty: bool(6),
  isUploaded: bool(7),
  isFailover: bool(8),
  upTo: choice(9, ["Preparing", "Confirming", "Switching"]),
  isHandOver: bool(10),
});
export interface ReplaceRequest extends Infer<typeof ReplaceRequest> {}

const ReplacementSnapshot = message("ReplacementSnapshot", {
  id: text(1),
  at: optionalCount(2),
  bytes: optionalCount(3),
  draft: str(4),
});

const phaseFields = {
  id: text(1),
  phase: choice(2, REPLACEMENT_PHASE_ORDER).required(),
  message: str(3),
  reason: str(4),
};

export const PhaseReport = message("PhaseReport", {
  ...phaseFields,
  snapshots: list(5, ReplacementSnapshot),
  hasFailed: bool(6),
});
export interface PhaseReport extends Infer<typeof PhaseReport> {}

export const Replacement = message("Replacement", {
  ...phaseFields,
  snapshots: list(5, ReplacementSnapshot),
  source: choice(6, REPLACEMENT_SOURCES).required(),
  ref: str(7),
  volumes: list(8, "string").required(),
  node: text(9),
  from: str(10),
  since: count(11),
  revision: count(12),
  ifEmpty: bool(13),
  isFailover: bool(14),
  isFromCopies: bool(15),
  images: list(16, "string"),
});
export interface Replacement extends Infer<typeof Replacement> {}

export const ListedSnapshot = message("ListedSnapshot", {
  id: text(1),
  at: count(2),
  bytes: optionalCount(3),
  holder: str(4),
});
export interface ListedSnapshot extends Infer<typeof ListedSnapshot> {}

export const FreshCopy = message("FreshCopy", {
  id: text(1),
  at: count(2),
  bytes: count(3),
  holder: text(4),
});
export interface FreshCopy extends Infer<typeof FreshCopy> {}

export const CopyRecord = message("CopyRecord", {
  copy: ref(1, FreshCopy),
  fenceMs: optionalCount(2),
  problem: str(3),
  revision: optionalCount(4),
});
export interface CopyRecord extends Infer<typeof CopyRecord> {}

const StandbyMember = message("StandbyMember", {
  node: str(1),
  token: str(2),
  hasCopy: bool(3),
});

const StandbyGeneration = message("StandbyGeneration", {
  id: text(1),
  workload: text(2),
  members: list(3, StandbyMember).required(),
  phase: choice(4, ["Starting", "Running", "Ending"]).required(),
});

const KeptFolder = message("KeptFolder", {
  id: text(1),
  node: text(2),
});

export const VolumeCopies = message("VolumeCopies", {
  snapshots: list(1, ListedSnapshot),
  fresh: ref(2, CopyRecord),
  standbys: ref(3, StandbyGeneration),
  kept: ref(4, KeptFolder),
});
export interface VolumeCopies extends Infer<typeof VolumeCopies> {}

const LostPeriod = message("LostPeriod", {
  from: count(1),
  to: count(2),
});

export const EndedEpoch = message("EndedEpoch", {
  epoch: count(1),
  home: str(2),
  outcome: choice(3, ["Continued", "Replaced", "Abandoned"]).required(),
  request: str(4),
  generation: str(5),
  at: optionalCount(6),
  lost: ref(7, LostPeriod),
});
export interface EndedEpoch extends Infer<typeof EndedEpoch> {}

export const NewerFolder = message("NewerFolder", {
  node: text(1),
  epoch: count(2),
});
export interface NewerFolder extends Infer<typeof NewerFolder> {}

const EpochCheck = message("EpochCheck", {
  phase: choice(1, ["Waiting", "Conflict"]).required(),
  since: optionalCount(2),
  waitingFor: list(3, "string"),
  newer: list(4, NewerFolder),
  revision: optionalCount(5),
});

export const VolumeData = message("VolumeData", {
  epoch: optionalCount(1),
  home: str(2),
  copies: ref(3, VolumeCopies),
  operation: ref(4, Replacement),
  report: ref(5, PhaseReport),
  isTorn: bool(6),
  ended: list(7, EndedEpoch),
  confirmedRevision: optionalCount(8),
  check: ref(9, EpochCheck),
});
export interface VolumeData extends Infer<typeof VolumeData> {}

export const RequestProgress = message("RequestProgress", {
  ...phaseFields,
  volumeName: str(5),
  storageClassName: str(6),
});
export interface RequestProgress extends Infer<typeof RequestProgress> {}

export const ClaimData = message("ClaimData", {
  snapshots: list(1, ListedSnapshot),
  progress: ref(2, RequestProgress),
});
