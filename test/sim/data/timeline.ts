import * as api from "@trireme/api";
import { activeReplacementOf, claimKeyOf, generationOf, handOverOf } from "@trireme/contracts";
import type { MemoryApi } from "@trireme/simulator";
import type { Context } from "./machine/context.ts";

type Fact = string | false | undefined;

/** Prints the changes of the objects that concern data. Each is a step, after which a fault may strike. */
export function recordChanges({ note, step }: Context, source: MemoryApi): void {
  const record = <T extends api.KubeObject>(resource: api.Resource<T>, factsOf: (object: T) => Fact[]): void => {
    const summarize = (object: T | undefined): string => (object ? factsOf(object).filter(Boolean).join(", ") : "gone");
    source.onChange(resource, ({ before, after }) => {
      const summary = summarize(after);
      if (summary === summarize(before)) return;
      note(`${resource.kind} ${api.keyOf((after ?? before)!).replace(/^\//, "")}: ${summary || "created"}`);
      step();
    });
  };
  record(api.NODES, (node) => [api.isNodeReady(node) ? "ready" : "not ready", handOverOf(node)]);
  record(api.PODS, (pod) => [
    pod.spec.nodeName,
    api.isPodReady(pod) && "ready",
    pod.metadata.deletionTimestamp && "terminating",
  ]);
  record(api.PERSISTENTVOLUMES, (volume) => [
    `${claimKeyOf(volume)} on ${volume.metadata.labels?.[api.HOSTNAME_LABEL]}`,
    activeReplacementOf(volume)?.phase,
    generationOf(volume) && `members ${generationOf(volume)?.phase}`,
  ]);
  record(api.PROJECTS, ({ status }) => [status?.phase, status?.message]);
  record(api.PROJECTBACKUPS, ({ status }) => [
    status?.phase,
    ...(status?.nodes ?? []).map(({ name, phase }) => phase && `${name} ${phase}`),
  ]);
  record(api.PROJECTRESTORES, ({ status }) => [status?.phase, status?.step, status?.message]);
  record(api.PROJECTCLONES, ({ status }) => [status?.phase, status?.message]);
  record(api.NODERECOVERIES, ({ status }) => [status?.phase]);
  record(api.HEALTHREPORTS, ({ alerts = [], applications = [] }) => [
    ...applications.map(({ state }) => state),
    ...alerts.map(({ summary }) => summary),
  ]);
}
