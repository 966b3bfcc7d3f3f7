/** Explains why a node cannot provide an NFS or CSI volume to a pod. */
import { type Event, type PersistentVolume, type Pod, type Volume, requiresAttach } from "@trireme/api";
import { isSingleWriter } from "@trireme/contracts";
import { claimNameOf } from "@trireme/scheduling";
import { type Diagnosis, type Fix, problem } from "./diagnosis.ts";
import { type Facts, lastWarning, named, timeOf } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";
import { failedVolume } from "./foreign-text.ts";

/** Nodes repeat the event every 30 s while a mounted volume fails, and send none when it recovers. */
const ABNORMAL_MS = 90_000;

/** Whether an event reports a mounted volume that still fails. */
export const isVolumeFailing = (event: Event, now: number): boolean =>
  event.reason === "VolumeConditionAbnormal" && now - Date.parse(timeOf(event)) < ABNORMAL_MS;

export const findDriver = (part: string): Fix => ({
  description: `Check that the ${part} is installed and runs, and read its log`,
  command: "tri get pods -A -o wide",
});

/** Returns undefined unless a volume of a scheduled pod cannot be mounted, or has stopped responding. */
export function diagnoseMounts(facts: Facts, pod: Pod): Diagnosis | undefined {
  const { containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {};
  const isMounted = [...initContainerStatuses, ...containerStatuses].some(
    ({ state }) => !["ContainerCreating", "PodInitializing"].includes(state?.waiting?.reason ?? ""),
  );
  const events = facts.events?.filter(({ involvedObject }) => involvedObject.uid === pod.metadata.uid) ?? [];
  const recent = events.filter((event) => isVolumeFailing(event, facts.now));
  const warning = isMounted
    ? lastWarning({ ...facts, events: recent }, pod, /^VolumeConditionAbnormal/)
    : lastWarning(facts, pod, /^Failed(?:Mount|MapVolume|AttachVolume)/);
  const details = warning === undefined ? [] : [warning];
  for (const volume of pod.spec.volumes ?? []) {
    const bound = named(facts.volumes, named(facts.claims, claimNameOf(pod, volume))?.spec.volumeName);
    const subject = failedVolume(warning) ?? "";
    const hasFailed = [volume.name, bound?.metadata.name].includes(subject);
    const cause =
      (isMounted ? undefined : driverCause(facts, pod, volume, bound)) ??
      (hasFailed ? failureCause(pod, bound?.spec ?? volume) : undefined);
    if (cause === undefined) continue;
    const message = `cannot ${isMounted ? "use" : "mount"} volume ${volume.name}: ${cause.message}`;
    // A FUSE mount does not survive the restart of its driver.
    const remount = fixIn(
      pod,
      "If it does, delete the pod to mount the volume again",
      sh`tri delete pod ${pod.metadata.name}`,
    );
    const fixes = isMounted ? [cause.fix, remount] : [cause.fix];
    return problem(pod, message, { details: cause.error ? [cause.error] : details, fixes });
  }
  return isMounted && warning ? problem(pod, "cannot use one of its volumes", { details }) : undefined;
}

interface Cause {
  readonly message: string;
  readonly fix: Fix;
  readonly error?: string | undefined;
}

function driverCause(
  facts: Facts,
  { spec: { nodeName } }: Pod,
  volume: Volume,
  bound?: PersistentVolume,
): Cause | undefined {
  const driver = (bound?.spec ?? volume).csi?.driver;
  if (driver === undefined) return undefined;
  if (facts.csiNodes && !named(facts.csiNodes, nodeName)?.spec.drivers?.some(({ name }) => name === driver))
    return {
      message: `the CSI driver ${driver} is not registered on ${nodeName}`,
      fix: findDriver(`node plugin of ${driver}`),
    };
  if (!bound || !facts.attachments || !facts.drivers || !requiresAttach(named(facts.drivers, driver))) return undefined;
  const all = facts.attachments.filter(({ spec }) => spec.source.persistentVolumeName === bound.metadata.name);
  const own = all.find(({ spec }) => spec.nodeName === nodeName);
  if (own?.status?.attached) return undefined;
  const other = own === undefined && isSingleWriter(bound) ? all[0] : undefined;
  return {
    message: `the CSI driver ${driver} has not ${other ? `detached it from ${other.spec.nodeName}` : `attached it to ${nodeName}`}`,
    fix: findDriver(`controller of ${driver}`),
    error: (own?.status?.attachError ?? other?.status?.detachError)?.message,
  };
}

function failureCause({ spec: { nodeName } }: Pod, { csi, nfs }: Volume | PersistentVolume["spec"]): Cause | undefined {
  if (csi)
    return {
      message: `the CSI driver ${csi.driver} fails or hangs on ${nodeName}`,
      fix: findDriver(`node plugin of ${csi.driver}`),
    };
  return (
    nfs && {
      message: `${nodeName} cannot access ${nfs.path} on the NFS server ${nfs.server}`,
      fix: {
        description: `On ${nodeName}, check that the server runs and exports the path`,
        command: sh`showmount -e -- ${nfs.server}`,
      },
    }
  );
}
