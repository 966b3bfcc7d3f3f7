/** Goal: a sent project reaches only its own files and variables, and whatever needs the client's machine is refused. */
import { expect, it, onTestFinished, vi } from "vitest";
import { type Sent, convert, loadSent } from "../index.ts";

function converted(file: string, texts: Record<string, string> = {}, rest: Partial<Sent> = {}) {
  const files = Object.fromEntries(Object.entries(texts).map(([path, text]) => [path, new TextEncoder().encode(text)]));
  const { project, unreadFiles } = loadSent({ file, files, ...rest }, "shop", []);
  return { ...convert(project, { target: "trireme", isSent: true }), unread: unreadFiles(), project };
}

const web = (keys: string, top = ""): string => `services:\n  web:\n    image: web\n    ${keys}\n${top}`;

/** Each use of a file, with a content that it accepts. */
const USES: Record<string, readonly [(path: string) => string, string]> = {
  env_file: [(path) => web(`env_file: ${path}`), "A=found"],
  label_file: [(path) => web(`label_file: ${path}`), "a=found"],
  include: [(path) => web("", `include: [${path}]`), "services: {found: {image: a}}"],
  extends: [(path) => web(`extends: {file: ${path}, service: a}`), "services: {a: {user: '1', command: found}}"],
  configs: [(path) => web("configs: [a]", `configs: {a: {file: ${path}}}`), "found"],
  secrets: [(path) => web("secrets: [a]", `secrets: {a: {file: ${path}}}`), "found"],
  volumes: [(path) => web(`volumes: ["${path}:/a:ro"]`), "found"],
};

it.each(Object.entries(USES))("serves %s from the sent files, and from nowhere else", (key, [fileWith, content]) => {
  const { objects, unread } = converted(fileWith("./conf/a"), { "conf/a": content, other: "" });
  expect(JSON.stringify(objects)).toContain(key === "secrets" ? btoa("found") : "found");
  expect(unread).toEqual(["/__/other"]);
  const own = import.meta.filename;
  for (const path of [own, `../../..${own}`, `~/${own}`, "./package.json", "/etc/passwd"])
    expect(() => converted(fileWith(path), {}, { variables: { HOME: "/" } })).toThrow(
      /no such file|not among the files/,
    );
});

it("reads no variable of the process", () => {
  vi.stubEnv("HOME", "/own").stubEnv("OWN", "own").stubEnv("COMPOSE_PROFILES", "*");
  onTestFinished(() => void vi.unstubAllEnvs());
  const file = web("environment: [OWN, 'A=${HOME}', 'B=${OWN}']", "  debug: {image: a, profiles: [debug]}");
  const { objects, services, warnings } = converted(file);
  expect(JSON.stringify(objects)).not.toMatch(/\bown\b/);
  expect([services.length, warnings.length]).toEqual([1, 2]);
  expect(converted(file, {}, { profiles: ["debug"] }).services).toHaveLength(2);
  for (const section of ["configs", "secrets"])
    expect(() => converted(web(`${section}: [a]`, `${section}: {a: {environment: OWN}}`))).toThrow("OWN is not set");
});

it("prefers the variables to .env, keeps the spelling of a declared name, and makes scripts executable", () => {
  const file = web('command: $A $B\n    volumes: ["./run.sh:/run.sh:ro"]', "name: Shop");
  const { objects, project } = converted(
    file,
    { ".env": "A=1\nB=2", "run.sh": "#!/bin/sh" },
    { variables: { A: "3" } },
  );
  expect(JSON.stringify(objects)).toContain('["3","2"]');
  expect(JSON.stringify(objects)).toContain(`"mode":${0o755}`);
  expect(project.composeName).toBe("Shop");
});

it.each(["/etc/a", "../a", "a/../../b", "", "."])("rejects a file with the path %j", (path) => {
  expect(() => converted(web(""), { [path]: "" })).toThrow("invalid path");
});

it("uses the image of a service with a build, and refuses a build without one", () => {
  const { builds, images } = converted(web("build: {context: ../app, args: {A: b}}"));
  expect([builds, images]).toMatchObject([[], [{ image: "web" }]]);
  expect(() => converted("services: {web: {build: .}}")).toThrow("services.web.build: the cluster builds no image");
});

it.each([
  ["volumes: [./conf:/etc/conf]", "services.web.volumes[0]: ./conf of the client's machine cannot be written"],
  ["volumes: [./large:/large:ro]", "services.web.volumes[0]: ./large has more than 1 MiB"],
])("refuses %s with its line and a fix", (keys, message) => {
  const files = { "conf/a.conf": "a", large: "a".repeat(2 ** 20 + 1) };
  expect(() => converted(web(keys), files)).toThrow(
    expect.objectContaining({
      message: expect.stringContaining(message),
      place: expect.objectContaining({ line: 4 }),
      fix: expect.stringContaining("`tri up`"),
    }),
  );
});

const LARGE = { variables: { A: "a".repeat(2 ** 20) } };
const copies = (count: number, item: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => item(i)).join("");

it.each([
  ["includes itself", web("", "include: [a.yaml]"), { "a.yaml": "include: [compose.yaml]" }],
  ["expand to more than 16 MiB", web(`command: [&a $A${copies(99, () => ", *a")}]`), {}],
  ["expand to more than 16 MiB", web("env_file: a"), { a: copies(99, (i) => `B${i}=$A\n`) }],
  ["more than 1000 replicas", web("volumes: [/data]\n    scale: 2000000000"), {}],
])("stops at a project that %s", (message, file, files) => {
  expect(() => converted(file, files, LARGE)).toThrow(message);
});

it("does not quote the value of an env file", () => {
  expect(() => converted(web(""), { ".env": "A=hun${ter2" })).toThrow(/^invalid interpolation$/);
});
