import { type KubeObject, type PersistentVolumeClaim, podSpecOf } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { convert } from "./convert.ts";

const WRITABLE = "volumes: [./a.key:/etc/a.conf]";

function converter(keys: string, canShare = false) {
  return (password: string, checksumKey?: string, live: readonly KubeObject[] = []) => {
    const text = `services:
  db: {image: a, ${keys}}
  web: {image: a, depends_on: {db: {condition: service_started, restart: true}}}
secrets: {a: {file: a.key}}`;
    const project = projectOf(text, { "a.key": password, ".env": `P=${password}` });
    const claims = live.filter(({ kind }) => kind === "PersistentVolumeClaim") as PersistentVolumeClaim[];
    const storage = { claims, workloads: live.filter(podSpecOf), machine: { node: "n", canShare } };
    return convert(project, { target: "trireme", checksumKey, storage }).objects;
  };
}

const visibleWords = (objects: readonly KubeObject[]): Set<string> =>
  new Set(JSON.stringify(objects.filter(({ kind }) => kind !== "Secret")).match(/\w+/g));

it("names the version of a stored secret so that a viewer confirms no guess", () => {
  const secrets = [{ name: "p", data: { P: btoa("password") } }];
  const project = projectOf("services: {db: {image: a, environment: [P]}}", {}, { secrets });
  const [a, b] = ["key", "guess"].map((checksumKey) => convert(project, { target: "trireme", checksumKey }).objects);
  expect(visibleWords(a!)).not.toEqual(visibleWords(b!));
  expect(visibleWords(a!)).not.toContain(btoa("password").replaceAll("=", ""));
});

describe.each([
  ["a variable", converter("environment: {PASSWORD: $P}")],
  ["a Job", converter("environment: {PASSWORD: $P}, x-trireme: {kind: Job}")],
  ["a secret", converter("secrets: [a]")],
  ["a read-only copy", converter("volumes: [./a.key:/etc/a.conf:ro]")],
  ["a writable copy", converter(WRITABLE)],
  ["a file of the node", converter("volumes: [./a.key:/etc/a.conf:ro]", true)],
])("a password in %s", (_, objectsOf) => {
  it("changes nothing that a viewer can compute without the key", () => {
    const other = visibleWords(objectsOf("other", "key", objectsOf("old")));
    const changed = [...visibleWords(objectsOf("new", "key", objectsOf("old")))].filter((word) => !other.has(word));
    expect(changed).not.toEqual([]);
    for (const key of ["guess", undefined])
      expect([...visibleWords(objectsOf("new", key))].filter((word) => changed.includes(word))).toEqual([]);
  });

  it.each([undefined, "key"])("restarts no service that was deployed with the key %s", (key) => {
    const live = objectsOf("old", key);
    expect(objectsOf("old", "key", live).filter(podSpecOf)).toEqual(live.filter(podSpecOf));
  });
});

it("keeps the folder of a writable copy under a new key", () => {
  const [plain, keyed] = [undefined, "key"].map((key) => JSON.stringify(converter(WRITABLE)("a", key)));
  expect(keyed).toContain(btoa(/v-\w{8}/.exec(plain!)![0]));
});
