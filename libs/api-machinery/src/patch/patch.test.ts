import { DEPLOYMENTS, Pod, PodDisruptionBudget, SERVICES } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { jsonMergePatch, jsonPatch, strategicMergePatch } from "../index.ts";

const pod = (containers: unknown[], rest = {}): object => ({ spec: { containers, ...rest } });

describe("jsonMergePatch", () => {
  it("merges objects, removes null fields, replaces other values, and does not modify its inputs", () => {
    const target = { a: 1, b: { c: 2, d: 3 }, e: [1, 2] };
    expect(jsonMergePatch(target, { a: null, b: { c: null, x: { y: null, z: 1 } }, e: [3] })).toEqual({
      b: { d: 3, x: { z: 1 } },
      e: [3],
    });
    expect(target).toEqual({ a: 1, b: { c: 2, d: 3 }, e: [1, 2] });
    jsonMergePatch({}, JSON.parse('{"__proto__":{"admin":true}}'));
    expect(({} as { admin?: boolean }).admin).toBeUndefined();
  });

  it("rejects deep nesting", () => {
    let deep: unknown = 1;
    for (let i = 0; i < 50_000; i++) deep = { a: deep };
    expect(() => jsonMergePatch({}, deep)).toThrow("deeper than 100");
  });
});

describe("strategicMergePatch", () => {
  it("merges keyed lists by element and replaces other lists", () => {
    const original = pod([{ name: "a", image: "x:1", args: ["1"], env: [{ name: "E", value: "1" }] }, { name: "b" }]);
    const patch = pod([{ name: "a", image: "x:2", args: ["2"], env: [{ name: "F", value: "2" }] }]);
    const env = [
      { name: "F", value: "2" },
      { name: "E", value: "1" },
    ];
    expect(strategicMergePatch(Pod, original, patch)).toEqual(
      pod([{ name: "a", image: "x:2", args: ["2"], env }, { name: "b" }]),
    );
  });

  it("supports the directives delete and replace", () => {
    const original = pod(
      [
        { name: "a", image: "x" },
        { name: "b", image: "y" },
      ],
      { nodeSelector: { a: "1", b: "2" } },
    );
    expect(strategicMergePatch(Pod, original, pod([{ name: "a", $patch: "delete" }]))).toMatchObject(
      pod([{ name: "b", image: "y" }]),
    );
    expect(strategicMergePatch(Pod, original, pod([{ name: "c" }, { $patch: "replace" }]))).toMatchObject(
      pod([{ name: "c" }]),
    );
    const replaced = { spec: { nodeSelector: { $patch: "replace", z: "1" } } };
    expect(strategicMergePatch(Pod, original, replaced)).toMatchObject({ spec: { nodeSelector: { z: "1" } } });
    expect(strategicMergePatch(Pod, original, { spec: { nodeSelector: { a: null } } })).toMatchObject({
      spec: { nodeSelector: { b: "2" } },
    });
  });

  it("orders elements as $setElementOrder requests, and keeps the position of elements that only the server has", () => {
    const original = pod([{ name: "server" }, { name: "a" }, { name: "b" }, { name: "late" }]);
    const patch = {
      spec: {
        "$setElementOrder/containers": [{ name: "c" }, { name: "b" }, { name: "a" }],
        containers: [{ name: "c", image: "new" }],
      },
    };
    const result = strategicMergePatch(Pod, original, patch) as { spec: { containers: { name: string }[] } };
    expect(result.spec.containers.map((c) => c.name)).toEqual(["c", "server", "b", "a", "late"]);
    expect(result.spec).not.toHaveProperty("$setElementOrder/containers");
    const orderOnly = { spec: { "$setElementOrder/containers": [{ name: "b" }, { name: "a" }] } };
    const two = pod([{ name: "a" }, { name: "b" }]);
    expect(strategicMergePatch(Pod, two, orderOnly)).toEqual(pod([{ name: "b" }, { name: "a" }]));
  });

  it("adds and removes elements of mergeable scalar lists", () => {
    const original = { metadata: { finalizers: ["a", "b"] } };
    expect(strategicMergePatch(Pod, original, { metadata: { finalizers: ["c", "a"] } })).toEqual({
      metadata: { finalizers: ["c", "a", "b"] },
    });
    const removal = { metadata: { "$deleteFromPrimitiveList/finalizers": ["a"] } };
    expect(strategicMergePatch(Pod, original, removal)).toEqual({ metadata: { finalizers: ["b"] } });
  });

  it("replaces the selector of a PodDisruptionBudget", () => {
    const original = { spec: { minAvailable: 1, selector: { matchLabels: { a: "1" } } } };
    const selector = { matchLabels: { b: "2" } };
    expect(strategicMergePatch(PodDisruptionBudget, original, { spec: { selector } })).toEqual({
      spec: { minAvailable: 1, selector },
    });
  });

  it("removes fields that $retainKeys omits", () => {
    const original = { spec: { strategy: { type: "RollingUpdate", rollingUpdate: { maxSurge: 1 } } } };
    const patch = { spec: { strategy: { $retainKeys: ["type"], type: "Recreate" } } };
    expect(strategicMergePatch(DEPLOYMENTS.schema, original, patch)).toEqual({
      spec: { strategy: { type: "Recreate" } },
    });
  });

  it("removes nulls and directives from new elements, and reports a missing merge key", () => {
    const patch = pod([{ name: "a", image: null, env: [{ name: "x", $patch: "delete" }, { name: "y" }] }]);
    expect(strategicMergePatch(Pod, {}, patch)).toEqual(pod([{ name: "a", env: [{ name: "y" }] }]));
    expect(() => strategicMergePatch(Pod, pod([{ name: "a" }]), pod([{ image: "x" }]))).toThrow('merge key "name"');
  });
});

describe("strategicMergePatch of elements with the same merge key", () => {
  const dns = { name: "dns", port: 53, protocol: "UDP" };
  const tcp = { name: "dns-tcp", port: 53, protocol: "TCP" };
  const web = { name: "web", port: 80, protocol: "TCP" };
  const order = (...keys: number[]): object[] => keys.map((port) => ({ port }));

  // Patches as generated by `kubectl apply`, which compares elements pairwise from last to first.
  it.each([
    ["changes one", [dns, tcp], [{ port: 53, targetPort: 5 }], order(53, 53), [dns, { ...tcp, targetPort: 5 }]],
    [
      "changes the one that differs",
      [dns, { ...tcp, targetPort: 5 }],
      [{ port: 53, targetPort: 5 }],
      order(53, 53),
      [dns, tcp].map((port) => ({ ...port, targetPort: 5 })),
    ],
    ["adds one", [tcp, web], [{ port: 53, name: "dns", protocol: "UDP" }], order(53, 53, 80), [dns, tcp, web]],
    ["adds all", [web], [tcp, dns], order(80, 53, 53), [web, dns, tcp]],
    [
      "deletes one and changes the other",
      [dns, tcp],
      [{ $patch: "delete", port: 53, name: "dns", protocol: "UDP" }, web],
      order(53, 80),
      [dns, web],
    ],
    ["deletes all", [dns, tcp, web], [{ $patch: "delete", port: 53 }], order(80), [web]],
  ])("%s", (_, ports, changes, elementOrder, expected) => {
    const patch = { spec: { "$setElementOrder/ports": elementOrder, ports: changes } };
    expect(strategicMergePatch(SERVICES.schema, { spec: { ports } }, patch)).toEqual({ spec: { ports: expected } });
  });

  it("keeps their order, and changes the first one without $setElementOrder", () => {
    const env = ["1", "2", "3"].map((value) => ({ name: value === "2" ? "B" : "A", value }));
    const names = env.map(({ name }) => ({ name }));
    const edit = { name: "c", "$setElementOrder/env": names, env: [{ name: "B", value: "4" }] };
    expect(strategicMergePatch(Pod, pod([{ name: "c", env }]), pod([edit]))).toEqual(
      pod([{ name: "c", env: [env[0], { name: "B", value: "4" }, env[2]] }]),
    );
    const first = pod([{ name: "c", env: [{ name: "A", value: "9" }] }]);
    expect(strategicMergePatch(Pod, pod([{ name: "c", env }]), first)).toEqual(
      pod([{ name: "c", env: [{ name: "A", value: "9" }, env[1], env[2]] }]),
    );
  });
});

describe("jsonPatch", () => {
  it("adds, replaces, removes, moves, copies and tests", () => {
    const document = { a: [1, 2], "b/c": { "d~e": 1 } };
    const result = jsonPatch(document, [
      { op: "test", path: "/b~1c/d~0e", value: 1 },
      { op: "add", path: "/a/1", value: 9 },
      { op: "add", path: "/a/-", value: 3 },
      { op: "replace", path: "/a/0", value: 0 },
      { op: "copy", from: "/a", path: "/copy" },
      { op: "remove", path: "/a/0" },
      { op: "move", from: "/b~1c", path: "/moved" },
    ]);
    expect(result).toEqual({ a: [9, 2, 3], copy: [0, 9, 2, 3], moved: { "d~e": 1 } });
    expect(document).toEqual({ a: [1, 2], "b/c": { "d~e": 1 } });
    expect(jsonPatch({ a: 1 }, [{ op: "replace", path: "", value: 2 }])).toBe(2);
  });

  it("tests and replaces a missing field like a null one", () => {
    const operations = [
      { op: "test", path: "/a", value: null },
      { op: "replace", path: "/a", value: 1 },
    ];
    expect(jsonPatch({}, operations)).toEqual({ a: 1 });
    expect(() => jsonPatch({ a: 1 }, operations)).toThrow("differs");
  });

  it("reports which operation failed and why", () => {
    const run =
      (...operations: object[]) =>
      () =>
        jsonPatch({ a: [1] }, operations);
    expect(run({ op: "remove", path: "/x" })).toThrow('operation 0: path "/x" does not exist');
    expect(run({ op: "replace", path: "/x/y", value: 1 })).toThrow("does not exist");
    expect(run({ op: "add", path: "/a/5", value: 1 })).toThrow("does not exist");
    expect(run({ op: "test", path: "/a/0", value: 2 })).toThrow("differs");
    expect(run({ op: "add", path: "/__proto__/x", value: 1 })).toThrow("not allowed");
    expect(run({ op: "add", path: "/constructor/prototype/x", value: 1 })).toThrow("/constructor/prototype/x");
    expect(run({ op: "jump", path: "/a" })).toThrow("not a JSON patch operation");
  });

  it("limits operations and copied bytes", () => {
    expect(() =>
      jsonPatch(
        {},
        Array.from({ length: 10_001 }, () => ({ op: "test", path: "" })),
      ),
    ).toThrow("10000");
    const bomb = Array.from({ length: 40 }, (_, i) => ({ op: "copy", from: "", path: `/k${i}` }));
    expect(() => jsonPatch({ a: 1 }, bomb)).toThrow("may copy");
  });
});
