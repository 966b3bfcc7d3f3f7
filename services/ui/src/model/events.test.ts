import type { Project } from "@trireme/api";
import type { ObjectRef } from "@trireme/history";
import { expect, it } from "vitest";
import { subjectOf } from "./events.ts";

const PROJECTS = [{ metadata: { name: "shop" } }] as Project[];

it.each([
  ["Deployment", "shop", "web", "web"],
  ["Service", "shop", "web", "ports of web"],
  ["PersistentVolumeClaim", "shop", "data", "volume data"],
  ["Secret", "shop", "db-password", "secret db-password"],
  ["Namespace", undefined, "shop", "project shop"],
  ["Deployment", "charts", "web", "Deployment web"],
])("names the %s in %s as its user does", (kind, namespace, name, subject) => {
  expect(subjectOf({ object: { kind, namespace, name } as ObjectRef }, PROJECTS)).toBe(subject);
});
