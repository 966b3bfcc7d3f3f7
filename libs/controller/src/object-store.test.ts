import { expect, it } from "vitest";
import { ObjectStore } from "./object-store.ts";

it("lists a namespace in a stable order, without reading the objects of others", () => {
  const store = new ObjectStore();
  let reads = 0;
  const put = (namespace: string, name: string, revision: number): unknown => {
    const metadata = { namespace, name, resourceVersion: String(revision) };
    const object = {
      get metadata() {
        reads++;
        return metadata;
      },
    };
    return store.put(`${namespace}/${name}`, object, revision);
  };
  const versions = (): unknown => store.inNamespace("a").map(({ metadata }) => metadata.resourceVersion);
  ["x", "y", "z"].forEach((name, i) => {
    put("a", name, i + 1);
    return put("b", name, 9);
  });
  expect(versions()).toEqual(["1", "2", "3"]);
  put("a", "x", 4);
  store.remove("a/y", 5);
  reads = 0;
  expect([versions(), reads]).toEqual([["4", "3"], 2]);
});
