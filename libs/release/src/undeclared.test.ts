import type { KubeObject } from "@trireme/api";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { converted, fileOf, objectOf, running } from "../testing/projects.ts";
import { asMember } from "./deletions.ts";
import { idOf } from "./selection.ts";
import {
  rivalOrigins,
  undeclaredConflict,
  undeclaredMembers,
  undeclaredNote,
  volumeUsers,
  withOrigin,
} from "./undeclared.ts";

const { mounts, source } = VOLUME_ANNOTATIONS;
const claim = (annotations?: object) => objectOf("PersistentVolumeClaim", "files", {}, { annotations });

it.each([
  [{ [source]: "volume:data" }, undefined, false],
  [{ [source]: "volume:other" }, undefined, true],
  [{ [source]: "docker:other" }, undefined, true],
  [{ [source]: "anonymous:web:/cache" }, ["web"], false],
  [{ [source]: "anonymous:old:/cache" }, ["old"], true],
  [{ [source]: "bind:./volume:a", [mounts]: "old:/a\nweb:/a" }, ["old", "web"], false],
  [{ [source]: "bind:./a", [mounts]: "old:/a" }, ["old"], true],
  [{ [source]: "copy:./anonymous:a" }, undefined, false],
  [undefined, undefined, true],
])("a claim with %j is one of %j, and is an orphan: %s", (annotations, users, isOrphan) => {
  const file = converted(fileOf("web: {image: a, volumes: [data:/data]}"));
  expect(volumeUsers(claim(annotations))).toEqual(users);
  expect(undeclaredMembers([asMember(claim(annotations))], file).length > 0).toBe(isOrphan);
});

it("counts an undeclared service with its objects as an orphan, and no other", () => {
  const { members } = running(fileOf("web: {image: a}, old: {image: a}"));
  const orphans = undeclaredMembers(members.map(asMember), converted(fileOf("web: {image: a}")));
  expect(orphans.map(({ object }) => idOf(object))).toContain("Deployment/old");
  expect(new Set(orphans.map(({ object }) => object.metadata.name))).toEqual(new Set(["old"]));
  expect(undeclaredNote("old")).toContain("service old is not in this file");
});

const site = (host: string): string => `expose: [80], x-trireme: {host: ${host}}`;
const WRITER = "volumes: [data:/data]";

it.each([
  [site("a.test"), site("a.test"), "the route a.test/"],
  [site("a.test"), site("a.test/api"), undefined],
  [WRITER, WRITER, "the volume data"],
  [WRITER, "volumes: [data:/data:ro]", undefined],
  [WRITER, `${WRITER}, x-trireme: {kind: Job}`, undefined],
])("an orphan with %s and a new service with %s would share %s", (old, next, shared) => {
  const members = running(fileOf(`old: {image: a, ${old}}`)).members.map(asMember);
  const problem = undeclaredConflict(members, converted(fileOf(`web: {image: a, ${next}}`)));
  expect(problem?.message).toBe(shared && `web would share ${shared} with old, which is not in this file`);
});

it("compares the most routes that a tenant can have, without stalling the controllers", () => {
  const routed = (service: string): KubeObject[] => {
    const { objects } = converted(fileOf(`${service}: {image: a, x-trireme: {host: a.example, port: 80}}`));
    const paths = Array.from({ length: 1000 }, (_, i) => ({ path: `/${service}/${i}` }));
    return Array(100).fill({
      ...objects.find(({ kind }) => kind === "Ingress"),
      spec: { rules: [{ http: { paths } }] },
    });
  };
  const members = [...running(fileOf("old: {image: a}")).members, ...routed("old")].map(asMember);
  expect(
    undeclaredConflict(members, { ...converted(fileOf("web: {image: a}")), objects: routed("web") }),
  ).toBeUndefined();
});

const origin = (folder: string, names: string[], machine = "a") => ({ folder, machine, names });

it("finds the names that came from another folder or machine", () => {
  const recorded = [
    origin("/a", ["web"]),
    origin("/a", ["web", "db"], "b"),
    origin("/b", ["web"]),
    origin("/c", ["x"]),
  ];
  expect(rivalOrigins(recorded, origin("/a", ["web"]))).toEqual([origin("/a", ["web"], "b"), origin("/b", ["web"])]);
});

it("moves names to their latest origin, which keeps its orphans, and records 16 origins", () => {
  const recorded = [origin("/a", ["old"]), origin("/b", ["web", "db"]), origin("/c", ["web"])];
  expect(withOrigin(recorded, origin("/a", ["web"]))).toEqual([origin("/b", ["db"]), origin("/a", ["old", "web"])]);
  const many = Array.from({ length: 16 }, (_, i) => origin(`/${i}`, [`s${i}`]));
  expect(withOrigin(many, origin("/a", ["web"]))).toEqual([...many.slice(1), origin("/a", ["web"])]);
});
