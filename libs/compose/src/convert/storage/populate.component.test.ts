import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import type { Deployment } from "@trireme/api";
import { expect, it, onTestFinished } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { convert } from "../../index.ts";

it("completes an interrupted copy, and then leaves the volume unchanged", () => {
  const { objects } = convert(projectOf("services: {web: {image: app, volumes: [/a]}}"), { target: "trireme" });
  const { spec } = (objects.find(({ kind }) => kind === "StatefulSet") as Deployment).spec.template;
  const [script = "", name = ""] = spec.initContainers![1]!.command!.slice(-2);
  const cwd = mkdtempSync(`${tmpdir()}/populate-`);
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const folder of ["from", "to"]) mkdirSync(`${cwd}/${folder}`);
  writeFileSync(`${cwd}/from/a`, "complete");
  const populate = (fault = ""): string => {
    const busybox = `busybox() { PATH=/usr/bin:/bin; ${fault} "$@"; }`;
    spawnSync("sh", ["-ec", `${busybox}\n${script}`, name, "from", "to", "", ""], { cwd });
    return readFileSync(`${cwd}/to/a`, "utf8");
  };

  expect(populate("if [ $1 = cp ]; then printf partial > to/a; exit 1; fi;")).toBe("partial");
  expect(populate()).toBe("complete");
  expect(readdirSync(`${cwd}/to`)).toEqual(["a"]);
  writeFileSync(`${cwd}/to/a`, "changed");
  expect(populate()).toBe("changed");
});

it("gives each version its own folder, with the files that the service has added", () => {
  const { objects } = convert(projectOf("services: {web: {image: app, volumes: [/a]}}"), { target: "trireme" });
  const { spec } = (objects.find(({ kind }) => kind === "StatefulSet") as Deployment).spec.template;
  const script = `busybox() { PATH=/usr/bin:/bin; [ $1 = chown ] || "$@"; }\n${spec.initContainers![1]!.command!.at(-2)}`;
  const cwd = mkdtempSync(`${tmpdir()}/populate-`);
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  mkdirSync(`${cwd}/to`);
  const populate = (version: string, file: string): void => {
    mkdirSync(`${cwd}/${version}`);
    writeFileSync(`${cwd}/${version}/${file}`, "");
    expect(spawnSync("sh", ["-ec", script, "populate", version, "to", "", version], { cwd }).status).toBe(0);
  };

  populate("v-1", "old.conf");
  writeFileSync(`${cwd}/to/v-1/own`, "");
  populate("v-2", "new.conf");
  expect(readdirSync(`${cwd}/to/v-1`)).toEqual(["old.conf", "own"]);
  expect(readdirSync(`${cwd}/to/v-2`)).toEqual(["new.conf", "own"]);
});
