/** The workload of a compose service with standbys, and the way back to one plain database. Pure. */
import {
  HOSTNAME_LABEL,
  type KubeObject,
  type PodTemplateSpec,
  REPLICATED_CLAIM,
  ROLE_LABEL,
  STANDBYS_LABEL,
  type Service,
  type StatefulSet,
} from "@trireme/api";
import { isRecord, tryParseJson } from "@trireme/base";
import { memberTemplate, plainTemplate } from "./patroni.ts";
import { MEMBER_STATUS, PRIMARY_LABELS } from "./standbys.ts";

export interface Standbys {
  readonly count: number;
  readonly claim: string;
}

/** Returns 0 for any object but the StatefulSet of a database with standbys. */
export function standbyCountOf(object: KubeObject): number {
  const { selector } = (object as Partial<StatefulSet>).spec ?? {};
  return (object.kind === "StatefulSet" && Number(selector?.matchLabels?.[STANDBYS_LABEL])) || 0;
}

/** Returns the spec of the members, given that of one database. Its workload and its container are called `name`. */
export function withMembers(name: string, plain: StatefulSet["spec"], { claim, count }: Standbys): StatefulSet["spec"] {
  const label = { [STANDBYS_LABEL]: String(count) };
  const selector = { matchLabels: { ...plain.selector.matchLabels, ...label } };
  const { metadata, spec } = memberTemplate(plain.template, name, name);
  const apart = [{ labelSelector: selector, topologyKey: HOSTNAME_LABEL }];
  const affinity = { ...spec.affinity, podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: apart } };
  const annotations = { ...metadata?.annotations, [REPLICATED_CLAIM]: claim };
  const template = {
    metadata: { labels: { ...metadata?.labels, ...label }, annotations },
    spec: { ...spec, affinity },
  };
  return { ...plain, replicas: count + 1, selector, template };
}

/** Returns the StatefulSet or a Service of a database as it would be without standbys, and any other object as it is. */
export function withoutMembers<T extends KubeObject>(object: T): T {
  if (object.kind === "Service" && (object as KubeObject as Service).spec?.selector?.[ROLE_LABEL] !== undefined) {
    const service = structuredClone(object as KubeObject as Service);
    delete service.spec.selector![ROLE_LABEL];
    return service as KubeObject as T;
  }
  if (standbyCountOf(object) === 0) return object;
  const { spec } = structuredClone(object as KubeObject as StatefulSet);
  delete spec.selector.matchLabels![STANDBYS_LABEL];
  delete spec.template.metadata?.labels?.[STANDBYS_LABEL];
  delete spec.template.spec.affinity?.podAntiAffinity;
  return { ...object, spec: { ...spec, replicas: spec.replicas && 1, template: plainTemplate(spec.template) } };
}

export interface MemberReport {
  /** Patroni's word for the state of PostgreSQL, such as `starting` or `running`. */
  readonly state: string | undefined;
  /** A hash of each parameter that `ALTER SYSTEM` has set on this member. Undefined while it has no data. */
  readonly altered: ReadonlyMap<string, unknown> | undefined;
  /** Whether it runs the kit of 0.5.0, which compares its WAL with that of others while it still receives. */
  readonly hasOldKit: boolean;
}

/** Returns the last report of a member. A superuser of the database can write it, so only plain words are kept. */
export function memberReportOf({ metadata }: KubeObject): MemberReport {
  const report = tryParseJson(metadata.annotations?.[MEMBER_STATUS] ?? "");
  const { state, tags } = isRecord(report) ? report : {};
  const altered = isRecord(tags) ? tags["altered"] : undefined;
  const isName = ([name]: [string, unknown]): boolean => /^[\w.]{1,127}$/.test(name);
  return {
    state: typeof state === "string" && /^[a-z ]{1,40}$/.test(state) ? state : undefined,
    altered: isRecord(altered) ? new Map(Object.entries(altered).filter(isName)) : undefined,
    hasOldKit: isRecord(report) && !(isRecord(tags) && tags["votes"] === true),
  };
}

/** Whether Patroni reports that a member takes a base backup of its primary. */
export const isCopying = (pod: KubeObject): boolean => memberReportOf(pod).state === "creating replica";

/** Returns the labels by which Services select a pod, or some pod of a template. One member will be the primary. */
export function selectableLabelsOf({ metadata }: Pick<PodTemplateSpec, "metadata">): Readonly<Record<string, string>> {
  const { annotations, labels = {}, name } = metadata ?? {};
  return name || annotations?.[REPLICATED_CLAIM] === undefined ? labels : { ...labels, ...PRIMARY_LABELS };
}
