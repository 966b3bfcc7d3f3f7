import {
  CONFIGMAPS,
  type ConfigMap,
  DEPLOYMENTS,
  PODS,
  type Pod,
  type PolicyRule,
  aggregatedRules,
  decodeStrict,
  invalidObject,
  labelSelectorMatches,
  nextStart,
  parseCronSchedule,
  parseLabelSelector,
  podAmounts,
  timeZoneOffsets,
} from "@trireme/api";
import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import {
  applyDefaults,
  decodeProtobuf,
  jsonPatch,
  serverSideApply,
  strategicMergePatch,
  trackUpdate,
  validateCreate,
  validateUpdate,
} from "./index.ts";

/*
 * Goal: processing time is linear in the request size. Method: inputs at the size limits, for which linear work takes
 * less than a second and quadratic work minutes.
 */

const many = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const now = "2026-01-01T00:00:00Z";

function configMap(keys: number, value = "x"): ConfigMap {
  const data = Object.fromEntries(many(keys, (i) => [`key-${i}`, value]));
  return { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a", namespace: "ns" }, data };
}

function pod(spec: object): Pod {
  const body = { metadata: { name: "a", namespace: "ns" }, spec: { containers: [{ name: "c", image: "i" }], ...spec } };
  return applyDefaults(PODS, decodeStrict(PODS, body).object);
}

describe("a ConfigMap with 20,000 keys", () => {
  const KEYS = 20_000;
  const resource = CONFIGMAPS;

  it("is created, updated and applied in linear time", () => {
    const created = inLinearTime(() =>
      trackUpdate({ resource, live: undefined, updated: configMap(KEYS), manager: "one", now }),
    );
    const updated = inLinearTime(() =>
      trackUpdate({ resource, live: created, updated: configMap(KEYS, "y"), manager: "two", now }),
    );
    expect(updated.metadata.managedFields?.map(({ manager }) => manager)).toEqual(["one", "two"]);
    const apply = (live: ConfigMap | undefined, keys: number): ConfigMap =>
      inLinearTime(() =>
        serverSideApply({ resource, live, applied: configMap(keys), manager: "three", force: true, now }),
      );
    const applied = apply(updated, KEYS);
    expect(Object.keys(apply(applied, 1).data!)).toEqual(["key-0"]);
  });

  it("lists at most 100 conflicts", () => {
    const live = trackUpdate({ resource, live: undefined, updated: configMap(KEYS), manager: "one", now });
    const applied = configMap(KEYS, "y");
    const run = (): unknown => serverSideApply({ resource, live, applied, manager: "two", force: false, now });
    expect(() => inLinearTime(run)).toThrow(/^Apply failed with 20000 conflicts: [^]{1,10000}and 19900 more$/);
  });
});

it("an object with 1,000 managers is applied and updated", () => {
  const resource = CONFIGMAPS;
  const managedFields = many(1000, (i) => {
    const fieldsV1 = { "f:data": { [`f:own-${i}`]: {} } };
    return { manager: `own-${i}`, operation: "Apply", apiVersion: "v1", fieldsType: "FieldsV1", fieldsV1 } as const;
  });
  const small = configMap(1, "999");
  const live = { ...small, metadata: { ...small.metadata, managedFields } };
  const large = { resource, applied: configMap(20_000), manager: "large", force: true, now };
  const first = inLinearTime(() => serverSideApply({ ...large, live }));
  expect(first.metadata.managedFields).toHaveLength(1001);
  const second = inLinearTime(() => serverSideApply({ ...large, live: first, applied: configMap(1) }));
  expect(Object.keys(second.data ?? {})).toEqual(["key-0"]);
  inLinearTime(() => trackUpdate({ resource, live: first, updated: configMap(20_000, "y"), manager: "other", now }));
});

it("a conflict does not repeat a container's long name for each field", () => {
  const container = { name: "c".repeat(500_000), env: many(20_000, (i) => ({ name: `e${i}` })) };
  const body = { metadata: { name: "a", namespace: "ns" }, spec: { template: { spec: { containers: [container] } } } };
  const applied = decodeStrict(DEPLOYMENTS, body).object;
  inLinearTime(() =>
    serverSideApply({ resource: DEPLOYMENTS, live: undefined, applied, manager: "one", force: false, now }),
  );
});

describe("patches", () => {
  it("merge lists of 50,000 elements in linear time", () => {
    const env = (value: string): object[] => many(50_000, (i) => ({ name: `e${i}`, value }));
    const patch = { name: "c", env: env("2"), "$setElementOrder/env": env("2").toReversed() };
    const merged = inLinearTime(() =>
      strategicMergePatch(
        PODS.schema,
        { spec: { containers: [{ name: "c", env: env("1") }] } },
        { spec: { containers: [patch] } },
      ),
    );
    expect(merged).toEqual({ spec: { containers: [{ name: "c", env: env("2").toReversed() }] } });
    const finalizers = many(100_000, (i) => `example.com/${i}`);
    const removal = { metadata: { "$deleteFromPrimitiveList/finalizers": finalizers } };
    const bare = inLinearTime(() => strategicMergePatch(PODS.schema, { metadata: { finalizers } }, removal));
    expect(bare).toEqual({ metadata: { finalizers: [] } });
  });

  it("have limits for copied bytes, shifted elements and nesting", () => {
    const operations = (operation: object): object[] => many(10_000, () => operation);
    const text = { text: "x".repeat(1_000_000) };
    const copies = operations({ op: "copy", from: "/text", path: "/copy" });
    expect(() => inLinearTime(() => jsonPatch(text, copies))).toThrow("may copy");
    const list = { list: many(500_000, (i) => i) };
    const shifts = operations({ op: "remove", path: "/list/0" });
    expect(() => inLinearTime(() => jsonPatch(list, shifts))).toThrow("may shift");
    const nested = many(20, (i) => ({ op: "copy", from: "/x", path: "/x".repeat(2 ** Math.min(i, 15) + 1) }));
    expect(() => jsonPatch({ x: {} }, nested)).toThrow("nests values deeper");
  });
});

describe("schedules", () => {
  it("are parsed in linear time", () => {
    const every = inLinearTime(() => parseCronSchedule(`@every ${"1".repeat(1_000_000)}`));
    expect(every).toBe("must be no more than 1000 characters");
    expect(parseCronSchedule(`${many(60, String).join()} ${many(24, String).join()} * * *`)).toMatchObject({
      type: "calendar",
    });
  });

  it("without values have no start", () => {
    const schedule = parseCronSchedule(", * * * *");
    if (typeof schedule === "string") throw new Error(schedule);
    expect(inLinearTime(() => nextStart(schedule, timeZoneOffsets("Europe/Vienna")!, Date.parse(now)))).toBeUndefined();
  });
});

describe("selectors", () => {
  it("with 50,000 expressions match in linear time", () => {
    const absent = many(50_000, (i) => ({ key: `key-${i}`, operator: "DoesNotExist" }));
    const others = { key: "app", operator: "NotIn", values: many(50_000, (i) => `v${i}`) };
    const selector = { matchExpressions: [...absent, others, { key: "app", operator: "Exists" }] };
    const results = inLinearTime(() =>
      many(10_000, (i) => labelSelectorMatches(selector, i % 2 === 0 ? { app: "web" } : { app: "v7" })),
    );
    expect(results.filter(Boolean)).toHaveLength(5_000);
  });

  it("are parsed in linear time", () => {
    expect(inLinearTime(() => parseLabelSelector(`${"a,".repeat(100_000)}a${" ".repeat(1_000_000)}`))).toHaveLength(
      100_001,
    );
  });
});

describe("validation", () => {
  it("compares long lists in linear time", () => {
    const tolerations = many(50_000, (i) => ({ key: `key-${i}`, operator: "Exists" }));
    const one = pod({ tolerations });
    const two = pod({ tolerations: tolerations.toReversed() });
    expect(inLinearTime(() => validateUpdate(PODS, one, two))).toEqual([]);
    const ending = (prefix: string): ConfigMap => {
      const finalizers = many(50_000, (i) => `${prefix}/${i}`);
      return { ...configMap(1), metadata: { ...configMap(1).metadata, deletionTimestamp: now, finalizers } };
    };
    const [error] = inLinearTime(() => validateUpdate(CONFIGMAPS, ending("a"), ending("b")));
    expect(error!.message).toMatch(/^Forbidden: no new finalizers can be added .{1,1000}\.\.\.$/);
  });

  it("reports at most 100 errors", () => {
    const broken = pod({ containers: many(99_000, () => ({})) });
    const error = inLinearTime(() => invalidObject(PODS, "a", validateCreate(PODS, broken)));
    expect(error.details.causes).toHaveLength(100);
  });

  it("rejects maps of 140,000 keys and lists of 460,000 texts", () => {
    const nodeSelector = configMap(140_000).data;
    for (const spec of [{ nodeSelector }, { hostAliases: [{ ip: "10.0.0.1", hostnames: many(460_000, () => "a") }] }]) {
      expect(() => inLinearTime(() => pod(spec))).toThrow("more than 100000 elements");
    }
  });

  it("rejects a million empty elements before checking them", () => {
    expect(() => inLinearTime(() => pod({ containers: many(1_000_000, () => ({})) }))).toThrow(
      "more than 100000 elements",
    );
  });
});

it("sums the requests of a pod in linear time", () => {
  const containers = many(10_000, (i) => ({ name: `c${i}`, resources: { requests: { [`example.com/r${i}`]: "1" } } }));
  const large = { metadata: { name: "a" }, spec: { containers, initContainers: containers } };
  expect(inLinearTime(() => podAmounts(large, "requests")).size).toBe(10_000);
});

it("aggregates the rules of roles in linear time", () => {
  const rules = many(50_000, (i): PolicyRule => ({ verbs: ["get"], apiGroups: [""], resources: [`r${i}`] }));
  const metadata = { labels: { aggregate: "yes" } };
  const roles = ["a", "b"].map((name) => ({ metadata: { ...metadata, name }, rules }));
  const aggregationRule = { clusterRoleSelectors: [{ matchLabels: metadata.labels }] };
  expect(inLinearTime(() => aggregatedRules({ metadata: { name: "all" }, aggregationRule, rules: [] }, roles))).toEqual(
    rules,
  );
});

describe("protobuf", () => {
  const bytes = (...parts: (readonly number[] | Uint8Array)[]): Uint8Array => {
    const all = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
    parts.reduce((at, part) => {
      all.set(part, at);
      return at + part.length;
    }, 0);
    return all;
  };
  const varint = (value: number): number[] => (value < 128 ? [value] : [(value % 128) + 128, ...varint(value >> 7)]);
  const field = (number: number, content: Uint8Array): Uint8Array =>
    bytes([number * 8 + 2], varint(content.length), content);
  const text = (value: string): Uint8Array => new TextEncoder().encode(value);
  const podOf = (spec: Uint8Array): Uint8Array =>
    bytes(
      [0x6b, 0x38, 0x73, 0],
      field(1, bytes(field(1, text("v1")), field(2, text("Pod")))),
      field(2, field(2, spec)),
    );

  it("decodes a packed list up to the limit, and rejects one of two million elements as a bad request", () => {
    const decode = (count: number): Pod =>
      inLinearTime(() => decodeProtobuf(podOf(field(14, field(4, new Uint8Array(count).fill(1)))))) as Pod;
    expect(decode(100_000).spec.securityContext!.supplementalGroups).toHaveLength(100_000);
    expect(() => decode(2_000_000)).toThrow(expect.objectContaining({ code: "BadRequest" }));
  });

  it("rejects a million empty messages", () => {
    const containers = new Uint8Array(2_000_000).map((_, i) => (i % 2 === 0 ? 2 * 8 + 2 : 0));
    expect(() => inLinearTime(() => decodeProtobuf(podOf(containers)))).toThrow("more than 100000 elements");
  });
});
