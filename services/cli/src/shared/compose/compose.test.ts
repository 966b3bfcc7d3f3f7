import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { YAML_OPTIONS } from "@trireme/api";
import { expect, it, onTestFinished, vi } from "vitest";
import { parse } from "yaml";
import { accessLines } from "./announce.ts";
import { formatManifests } from "./manifests.ts";
import { convertProject, currentProject, isCompose, readProject } from "./read.ts";
import { remarkLines } from "./report.ts";

function folderWith(files: Record<string, string>): string {
  const folder = mkdtempSync(join(tmpdir(), "tri-project-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return folder;
}

it("distinguishes compose files from manifests by their content", () => {
  const folder = folderWith({
    "app.yaml": "services:\n\tweb:",
    "from-compose.yaml": "apiVersion: v1",
    "other.yaml": "name: a",
  });
  const names = ["app.yaml", "from-compose.yaml", "other.yaml", "missing.yaml", "."];
  expect(names.filter((name) => isCompose(join(folder, name)))).toEqual(["app.yaml"]);
});

it("reads the override file for a folder, but not for a file", () => {
  const folder = folderWith({
    "docker-compose.yml": "services: {a: {}}",
    "docker-compose.override.yml": "services: {b: {}}",
  });
  const servicesOf = (path: string): string[] => [...readProject([path], {}).services.keys()];
  expect([folder, join(folder, "docker-compose.yml")].map(servicesOf)).toEqual([["a", "b"], ["a"]]);
});

it("takes the project from COMPOSE_ENV_FILES, unless --env-file is given", () => {
  const folder = folderWith({
    "compose.yaml": "name: shop\nservices: {a: {}}",
    "staging.env": "COMPOSE_PROJECT_NAME=staging",
    "other.env": "",
  });
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("COMPOSE_FILE", join(folder, "compose.yaml"));
  vi.stubEnv("COMPOSE_ENV_FILES", ["staging.env", "other.env"].map((name) => join(folder, name)).join(","));
  expect([currentProject(), readProject([], {}).name]).toEqual(["staging", "staging"]);
  expect(readProject([], { envFile: [join(folder, "other.env")] }).name).toBe("shop");
});

it("accepts a namespace of the cluster only from the command line", () => {
  const folder = folderWith({ "compose.yaml": "name: kube-system\nservices: {a: {}}" });
  for (const options of [{}, { projectName: "" }])
    expect(() => readProject([folder], options)).toThrow("of the cluster");
  expect(readProject([folder], { projectName: "kube-system" }).name).toBe("kube-system");
});

it("does not quote an invalid .env file", () => {
  const folder = folderWith({ "compose.yaml": "services: {a: {}}", ".env": "PASSWORD=hunter2\nnot valid" });
  const problem = expect.objectContaining({ place: expect.objectContaining({ line: 2, text: "" }) });
  expect(() => readProject([folder], {})).toThrow(expect.objectContaining({ problems: [problem] }));
});

it("quotes strings that kubectl would read as other types", () => {
  const texts = ["yes", "N", "off", "1_000", "0o17", "0X1F", "1e3", "1_0e3", "~", "", " a\r\n\tb\n\n"];
  const object = { metadata: { name: "a", finalizers: texts } };
  expect(parse(formatManifests([object], "yaml"), YAML_OPTIONS)).toEqual(object);
});

it("remarks only on what is particular to a file, and once", () => {
  const remarks = (services: string): string[] => {
    const project = readProject([folderWith({ "compose.yaml": `services: {${services}}\nvolumes: {a: {}}` })], {});
    return remarkLines(convertProject(project, { target: "trireme" }), (_, text) => text);
  };
  const usual = "image: a, healthcheck: {test: [CMD, a]}, volumes: [a:/a, /b], ports: ['81:80']";
  expect(remarks(`my_web: {${usual}, x-trireme: {host: a.example}}`)).toEqual([]);
  expect(remarks("web: {image: a, logging: {}, command: a && b}, db: {image: a, logging: {}}")).toEqual([
    expect.stringMatching(/^ignored: logging of web, db: the nodes store and rotate logs \(.*compose\.yaml:1:\d+\)$/),
    expect.stringMatching(/^note: command of web: truncated at "&"/),
  ]);
});

it("announces host access without control characters", () => {
  expect(accessLines([{ subject: "web", action: "reads /a\n\u001B[2K" }])).toEqual(["  web reads /a \uFFFD[2K"]);
});
