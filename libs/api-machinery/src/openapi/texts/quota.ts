import {
  LimitRange,
  LimitRangeItem,
  LimitRangeSpec,
  ResourceQuota,
  ResourceQuotaSpec,
  ResourceQuotaStatus,
  ScopeSelector,
  ScopedResourceSelectorRequirement,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

export const QUOTA_TEXTS: readonly Text[] = [
  text(LimitRange, "Default, minimum and maximum resources of the Pods and claims of a namespace."),
  text(LimitRangeSpec, "Limits of a namespace.", { limits: "Limits per type of object. Apply to new objects." }),
  text(LimitRangeItem, "Limits for one type of object.", {
    type: "Container, Pod (sum of its containers) or PersistentVolumeClaim.",
    max: "Maximum limit per resource.",
    min: "Minimum request per resource.",
    default: "Limits of containers that specify none. Default: max.",
    defaultRequest: "Requests of containers that specify none. Default: default, then min.",
    maxLimitRequestRatio: "Maximum ratio of limit to request per resource.",
  }),
  text(ResourceQuota, "Limits the total resources and the number of objects of a namespace."),
  text(ResourceQuotaSpec, "Limits of a namespace.", {
    hard: "Limit per resource, such as pods, requests.cpu, limits.memory, requests.storage or count/deployments.apps.",
    scopes: "Selects the Pods that the quota counts, such as BestEffort or Terminating. All scopes must match.",
    scopeSelector: "Selects the Pods that the quota counts, such as those of a priority class.",
  }),
  text(ScopeSelector, "Selects Pods by scopes.", { matchExpressions: "Requirements. All must match." }),
  text(ScopedResourceSelectorRequirement, "Requirement for a scope.", {
    scopeName: "Name of the scope.",
    operator: "In, NotIn, Exists or DoesNotExist. Scopes other than PriorityClass support only Exists.",
    values: "Values for In and NotIn.",
  }),
  text(ResourceQuotaStatus, "Observed usage of a quota.", {
    hard: "Limits in force.",
    used: "Current usage per resource.",
  }),
];
