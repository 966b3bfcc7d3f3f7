import type { Change } from "@trireme/history";
import { expect, it } from "vitest";
import { selectChange } from "./select.ts";

/** Selects among changes such as `system delete secrets/shop/key`, oldest first. Their ids start at 1. */
function select(...lines: string[]): string | undefined {
  const changes = lines.map((line, i) => {
    const [user, verb, path = "", uid = "first"] = line.split(" ");
    const [resource, namespace, name] = path.split("/");
    const object = { apiVersion: "v1", kind: resource, resource, namespace: namespace || undefined, name, uid };
    return { id: String(i + 1), revision: i + 1, verb, bySystem: user === "system", object } as Change;
  });
  return selectChange(changes.toReversed(), "NAME", "default")?.id;
}

it("selects the deletion of a deleted object, and otherwise the last change by a user", () => {
  expect(select("ann create secrets/shop/key", "system delete secrets/shop/key")).toBe("2");
  expect(select("ann delete secrets/shop/key", "ann update secrets/shop/key")).toBe("1");
  expect(select("ann update deployments/shop/web", "system update deployments/shop/web")).toBe("1");
  expect(select("system create secrets/shop/key")).toBeUndefined();
});

it("selects the newest change among kinds, but not among namespaces", () => {
  const set = "statefulsets/shop/web";
  const service = "services/shop/web";
  expect(select(`ann create ${service}`, `ann update ${set}`, `system update ${service}`)).toBe("2");
  expect(select(`ann delete ${set}`, `system delete ${service}`)).toBe("1");
  expect(() => select(`ann update ${set}`, "ann update services/blog/web")).toThrow("matches several objects");
});

it.each(["namespaces//shop", "persistentvolumeclaims/shop/data", "customresourcedefinitions//a.example.com"])(
  "requires the id for the creation of %s",
  (path) => {
    const fix = "use `tri undo 1` to continue an incomplete restore, or `tri undo 2` to delete it with its content";
    expect(() => select(`ann delete ${path}`, `ann create ${path} second`)).toThrow(
      expect.objectContaining({ problems: [expect.objectContaining({ fix })] }),
    );
  },
);
