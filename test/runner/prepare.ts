import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { errorFrom } from "@trireme/base";
import { RUNTIME_PROGRAMS, builderOf, canInstall, createProgress, ensureBuilt, installPrograms } from "@trireme/cli";
import { baseImageBuilder } from "../containers/docker.ts";
import { ROOT } from "./files.ts";
import { declaredNeeds, findObstacle } from "./needs.ts";
import { AS_CHILD } from "./suites.ts";

/** The downloads of tests, by the start of their path. A test repeats one that has failed, and reports the error. */
const DOWNLOADS: Readonly<Record<string, () => readonly string[]>> = {
  fresh: () => ["bash", "test/fresh/bare-root.sh"],
  chaos: () => builderOf(join(ROOT, "deploy/examples/blog")),
  "test/containers/containers": baseImageBuilder,
  "test/e2e/examples/blog": () => builderOf(join(ROOT, "deploy/examples/blog")),
  "test/e2e/examples/uploads": () => builderOf(join(ROOT, "deploy/examples/blog")),
  "test/e2e/storage/clones": () => builderOf(join(ROOT, "deploy/examples/blog")),
  "test/machines/virtual-machine": () => ["bash", "test/machines/debian-root.sh"],
};

/** Returns the programs of the runtime that an item needs, if it has its privileges. */
const runtimeOf = (item: string) =>
  RUNTIME_PROGRAMS.filter((one) => declaredNeeds(item).includes(one) && findObstacle(item)?.programs.length !== 0);

const runsPods = (item: string): boolean => declaredNeeds(item).includes("runc");

/**
 * Starts to install the programs, build the images and download the files that these items need. Returns a function
 * that waits until one of the items can start, so that the others run meanwhile.
 */
export function prepare(items: readonly string[]): (item: string) => Promise<void> {
  const progress = createProgress();
  const installable = (item: string) => (canInstall() ? (findObstacle(item)?.programs ?? []) : []);
  // The pinned runtime is downloaded even if the system has such programs, and needs no root.
  const missing = new Map(items.map((item) => [item, [...installable(item), ...runtimeOf(item)]]));
  const installed = installPrograms([...missing.values()].flat(), progress).catch((thrown: unknown) => {
    progress.note(`warning: failed to install programs, so their tests are left out: ${errorFrom(thrown).message}`);
  });
  const runnable = (): string[] => items.filter((item) => findObstacle(item) === undefined);
  const built = installed.then(() => (runnable().some(runsPods) ? ensureBuilt("images") : undefined));
  const downloaded = built.then(() => download(runnable()));
  return async (item) => {
    if (missing.get(item)!.length > 0) await installed;
    if (runsPods(item)) await built;
    // These tests compare the machine's processes before and after.
    if (item.startsWith("test/e2e/")) await downloaded;
  };
}

async function download(items: readonly string[]): Promise<void> {
  const due = Object.entries(DOWNLOADS).filter(([start]) => items.some((item) => item.startsWith(start)));
  const children = due.map(([, command]) => spawn("nice", [...AS_CHILD, ...command()], { cwd: ROOT, stdio: "ignore" }));
  await Promise.allSettled(children.map((child) => once(child, "exit")));
}
