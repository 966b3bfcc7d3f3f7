import { type Pod, podTemplateOf } from "@trireme/api";
import { unsavedPaths } from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { convert } from "../convert.ts";

const FILES = { "conf/app.conf": "listen 80", "conf/tls.key": "secret" };

it.each([
  ["the tools that fill a named volume", "volumes: [data:/data]", []],
  ["tmpfs and shm_size", "tmpfs: [/run], shm_size: 64m", []],
  ["a named volume in memory", "volumes: [memory:/cache]", []],
  ["a read-only copy of private files", "user: '33', volumes: [./conf:/etc/app:ro]", []],
  ["a read-only copy around another mount", "volumes: [./conf:/etc/app:ro, data:/etc/app/state]", []],
  ["the copy of each replica", "scale: 2, volumes: [./conf/app.conf:/etc/app.conf]", []],
  [
    "Patroni's kit",
    "image: postgres:17, x-trireme: { standbys: 2 }, environment: [POSTGRES_PASSWORD=x], volumes: [data:/var/lib/postgresql/data]",
    [],
  ],
  ["an anonymous volume of replicas", "scale: 2, x-trireme: { kind: Deployment }, volumes: [/data]", ["/data"]],
])("finds the data among the emptyDirs for %s", (_, keys, paths) => {
  const memory = "{ driver_opts: { type: tmpfs, device: tmpfs } }";
  const image = keys.startsWith("image") ? "" : "image: app, ";
  const text = `{ services: { copy: { ${image}${keys} } }, volumes: { data: {}, memory: ${memory} } }`;
  const [pod] = convert(projectOf(text, FILES), { target: "trireme" }).objects.flatMap(
    (one) => podTemplateOf(one) ?? [],
  );
  expect(pod!.spec.volumes!.some(({ emptyDir }) => emptyDir)).toBe(true);
  expect(unsavedPaths(pod as Pod)).toEqual(paths.map((path) => ({ service: "copy", path })));
});
