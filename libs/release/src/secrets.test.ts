import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { isSecretName, secretConflict, secretRemoval, secretUser, secretWith, secretsIn } from "./secrets.ts";

it("takes over no Secret with other keys", () => {
  const foreign = { metadata: { name: "db-key" }, data: { other: "" } };
  expect(secretConflict(foreign, "DB_KEY")).toContain("with the key other");
  expect(secretConflict(secretWith("db.key", ""), "DB_KEY")).toBeUndefined();
});

it("keeps the other secrets of a Secret", () => {
  const secret = secretWith("DB_KEY", "");
  expect(secretRemoval({ ...secret, data: { DB_KEY: "", "db.key": "" } }, "DB_KEY")).toEqual({
    data: { DB_KEY: null },
  });
  expect(secretRemoval(secret, "DB_KEY")).toBeUndefined();
});

it("finds the pod that uses a secret", () => {
  const env = [{ name: "A", valueFrom: { secretKeyRef: { name: "db-key-0123abcd", key: "DB_KEY" } } }];
  const pod: Pod = { metadata: { name: "web", namespace: "shop" }, spec: { containers: [{ name: "web", env }] } };
  const users = ["db-key", "other"].map((name) => secretUser([pod], { metadata: { name, namespace: "shop" } }));
  expect(users).toEqual([pod, undefined]);
});

it("accepts only names that a variable or a file may have", () => {
  const names = ["DB_KEY", "a.b-c", "a".repeat(201), "a".repeat(202), ".a", "a b", ""];
  expect(names.filter(isSecretName)).toEqual(names.slice(0, 3));
});

it("lists each secret with the time of the last write of its Secret, and without its value", () => {
  const metadata = { name: "a", creationTimestamp: "1", managedFields: [{ time: "3" }, { time: "2" }, {}] };
  const plain = { metadata: { name: "b", creationTimestamp: "1" }, data: { B: "value" } };
  expect(secretsIn([{ metadata, data: { A: "value" } }, plain, { metadata }])).toEqual([
    { name: "A", changed: "3" },
    { name: "B", changed: "1" },
  ]);
});
