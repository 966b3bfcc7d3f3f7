import { HOSTNAME_LABEL, REPLICATED_CLAIM, ROLE_LABEL, STANDBYS_LABEL, type StatefulSet } from "@trireme/api";
import { expect, it } from "vitest";
import {
  isCopying,
  memberReportOf,
  selectableLabelsOf,
  standbyCountOf,
  withMembers,
  withoutMembers,
} from "./member-workload.ts";
import { MEMBER_STATUS } from "./standbys.ts";

const labels = { app: "db" };
const template = { metadata: { labels }, spec: { containers: [{ name: "db", image: "postgres" }] } };
const plain = { replicas: 1, serviceName: "db", selector: { matchLabels: labels }, template } as StatefulSet["spec"];
const spec = withMembers("db", plain, { claim: "data", count: 2 });
const set = { kind: "StatefulSet", metadata: { name: "db" }, spec };

it("runs a primary and its standbys on different nodes", () => {
  const selector = { matchLabels: { ...labels, [STANDBYS_LABEL]: "2" } };
  expect(spec).toMatchObject({ replicas: 3, selector });
  expect(spec.template.metadata).toMatchObject({
    labels: selector.matchLabels,
    annotations: { [REPLICATED_CLAIM]: "data" },
  });
  expect(spec.template.spec.affinity?.podAntiAffinity).toEqual({
    requiredDuringSchedulingIgnoredDuringExecution: [{ labelSelector: selector, topologyKey: HOSTNAME_LABEL }],
  });
  expect([set, { ...set, kind: "Deployment" }, { ...set, spec: plain }].map(standbyCountOf)).toEqual([2, 0, 0]);
});

it("returns to one plain database, which stays stopped if it was", () => {
  const { replicas, selector, template: own } = withoutMembers(set).spec;
  expect([replicas, selector, own.metadata, own.spec.affinity]).toEqual([
    1,
    plain.selector,
    { labels, annotations: {} },
    {},
  ]);
  expect(withoutMembers({ ...set, spec: { ...spec, replicas: 0 } }).spec.replicas).toBe(0);
  const service = {
    kind: "Service",
    metadata: set.metadata,
    spec: { selector: { ...labels, [ROLE_LABEL]: "primary" } },
  };
  expect(withoutMembers(service).spec.selector).toEqual(labels);
  const other = { ...set, spec: plain };
  expect(withoutMembers(other)).toBe(other);
});

it("gives the primary's label to the template of members, but not to a pod or another template", () => {
  const pod = { metadata: { ...spec.template.metadata, name: "db-0" } };
  expect([spec.template, pod, template].map((one) => selectableLabelsOf(one)[ROLE_LABEL])).toEqual([
    "primary",
    undefined,
    undefined,
  ]);
});

it.each([
  ['{"state":"creating replica"}', { state: "creating replica", hasOldKit: true }, true],
  ['{"state":"`x`","tags":{"altered":{"a.b":1,"`x`":2}}}', { altered: new Map([["a.b", 1]]), hasOldKit: true }, false],
  ["malformed", { hasOldKit: false }, false],
])("keeps only the plain words of the report %s", (report, expected, copies) => {
  const pod = { metadata: { name: "db-0", annotations: { [MEMBER_STATUS]: report } } };
  expect([memberReportOf(pod), isCopying(pod)]).toEqual([expected, copies]);
});
