import { type ControllerRevision, type DaemonSet, stringifyObject } from "@trireme/api";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type RevisionAction, decideRevisions, revisionData, revisionName, templateOf } from "./revisions.ts";

function daemonSet(image: string, limit?: number): DaemonSet {
  return {
    metadata: { name: "agent", namespace: "default", uid: "ds-1" },
    spec: {
      selector: { matchLabels: { app: "agent" } },
      template: { metadata: { labels: { app: "agent" } }, spec: { containers: [{ name: "c", image }] } },
      ...(limit === undefined ? {} : { revisionHistoryLimit: limit }),
    },
  };
}

function existing(image: string, revision: number, owner = "ds-1"): ControllerRevision {
  const of = daemonSet(image);
  return {
    metadata: {
      name: revisionName(of, []),
      ownerReferences: [{ apiVersion: "apps/v1", kind: "DaemonSet", name: "agent", uid: owner, controller: true }],
    },
    data: { spec: { template: { ...of.spec.template, $patch: "replace" } } },
    revision,
  };
}

function summary(actions: readonly RevisionAction[]): string[] {
  return actions.map((one) => {
    const of = one.type === "create" ? one.name : one.existing.metadata.name;
    return one.type === "delete" ? `delete ${of}` : `${one.type} ${of} as ${one.revision}`;
  });
}

const name = (image: string): string => revisionName(daemonSet(image), []);

describe("the template history", () => {
  it("adds each new template as the newest revision", () => {
    expect(summary(decideRevisions(daemonSet("a"), [], new Set()))).toEqual([`create ${name("a")} as 1`]);
    expect(decideRevisions(daemonSet("a"), [existing("a", 1)], new Set())).toEqual([]);
    expect(summary(decideRevisions(daemonSet("b"), [existing("a", 1)], new Set()))).toEqual([
      `create ${name("b")} as 2`,
    ]);
  });

  it("makes a template that is used again the newest revision", () => {
    const history = [existing("a", 1), existing("b", 2)];
    expect(summary(decideRevisions(daemonSet("a"), history, new Set()))).toEqual([`renumber ${name("a")} as 3`]);
  });

  it("deletes the oldest revisions beyond the limit, except those in use", () => {
    const history = [existing("a", 1), existing("b", 2), existing("c", 3), existing("d", 4)];
    expect(summary(decideRevisions(daemonSet("d", 2), history, new Set()))).toEqual([`delete ${name("a")}`]);
    expect(summary(decideRevisions(daemonSet("d", 1), history, new Set([name("a")])))).toEqual([`delete ${name("b")}`]);
  });

  it("ignores revisions of other owners", () => {
    const history = [existing("a", 7, "another"), existing("b", 8, "another")];
    expect(summary(decideRevisions(daemonSet("a", 0), history, new Set()))).toEqual([`create ${name("a")} as 1`]);
  });

  it("contains the original template", () => {
    expect(templateOf(existing("a", 1))).toEqual(daemonSet("a").spec.template);
  });
});

it("keeps revisions in use, and has the current template last after any history of updates", async () => {
  const images = fc.array(fc.constantFrom("a", "b", "c", "d"));
  await fc.assert(
    fc.property(images, images, fc.nat(3), (updates, running, limit) => {
      const used = new Set(running.map(name));
      const stored = new Map<string, ControllerRevision>();
      for (const image of updates) {
        const decide = (): RevisionAction[] => decideRevisions(daemonSet(image, limit), [...stored.values()], used);
        for (const action of decide()) {
          if (action.type === "delete") {
            expect(used).not.toContain(action.existing.metadata.name);
            stored.delete(action.existing.metadata.name);
          } else stored.set(name(image), existing(image, action.revision));
        }
        const current = stored.get(name(image))!;
        expect([...stored.values()].filter(({ revision }) => revision >= current.revision)).toEqual([current]);
        expect(stored.size).toBeLessThanOrEqual(limit + used.size + 1);
        expect(decide()).toEqual([]);
      }
    }),
  );
});

describe("the data of a revision", () => {
  const owner = daemonSet("a");
  const env = [{ name: "A", value: "", valueFrom: { resourceFieldRef: { resource: "limits.cpu" } } }];
  const container = { name: "c", image: "a", command: ["a && b"], args: [], env };
  owner.spec.template.spec = { hostNetwork: false, containers: [container], automountServiceAccountToken: false };
  const revision = { ...existing("a", 1), data: revisionData(owner.spec.template) };
  revision.metadata.name = revisionName(owner, []);

  it("is encoded as by Go", () => {
    expect(stringifyObject({ ...revision, kind: "ControllerRevision" })).toContain(
      '"data":{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"app":"agent"}},"spec":{' +
        '"automountServiceAccountToken":false,"containers":[{"command":["a \\u0026\\u0026 b"],"env":[{"name":"A",' +
        '"valueFrom":{"resourceFieldRef":{"divisor":"0","resource":"limits.cpu"}}}],"image":"a","name":"c",' +
        '"resources":{}}]}}}}',
    );
  });

  it("restores a template that belongs to the same revision", () => {
    const undone = { ...owner, spec: { ...owner.spec, template: templateOf(revision) } };
    expect(revisionName(undone, [revision, existing("b", 2)])).toBe(revision.metadata.name);
  });

  it("may have the template in another encoding, without a new revision", () => {
    const old = { ...revision, data: { spec: { template: { ...owner.spec.template, $patch: "replace" } } } };
    expect(decideRevisions(owner, [old], new Set())).toEqual([]);
  });
});
