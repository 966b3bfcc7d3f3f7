/** A project that was applied before an upgrade. */
import { cpSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { systemPath } from "@trireme/machine";
import { expect } from "vitest";
import { busyboxImage, helloImages } from "../../../deploy/images/hello.ts";
import { packImages } from "../../../deploy/images/image.ts";
import { ROOT } from "../cluster.ts";
import { eventually, must } from "../process.ts";

const NAME = "old-project";

export interface OldProject {
  readonly cluster: string;
  /** A new folder, which has the name of the project. */
  readonly folder: string;
}

/** Runs a script with the `tri` of a checkout. */
function sh({ cluster, folder }: OldProject, script: string, checkout = ROOT): Promise<string> {
  const env = {
    PATH: `${checkout}:${systemPath()}`,
    COMPOSE_PROJECT_NAME: basename(folder),
    KUBECONFIG: `/var/lib/trireme/${cluster}/admin.kubeconfig`,
    TRIREME_CLUSTER: cluster,
  };
  return must("bash", ["-eo", "pipefail", "-c", script], { cwd: folder, env, timeoutMs: 300_000 });
}

const inside = (project: OldProject, service: string, script: string, checkout = ROOT): Promise<string> =>
  sh(project, `tri exec -T ${service} sh -ec '${script}'`, checkout);

/**
 * Applies the project with the `tri` of a checkout, writes to its volumes, and backs them up. Edits the file, so
 * that the next apply replaces its pods.
 */
export async function applyOldProject(project: OldProject, checkout: string): Promise<void> {
  cpSync(join(import.meta.dirname, NAME), project.folder, { recursive: true });
  const [hello] = await helloImages();
  const image = { ...hello!, name: "trireme.local/with-volume:1", config: { ...hello!.config, volumes: ["/data"] } };
  writeFileSync(join(project.folder, "images.tar"), await packImages([image, await busyboxImage()], process.arch));
  const edit = "sed -i '/^x-service/a\\  environment: [EDITED=1]' compose.yaml";
  await sh(project, `tri image load images.tar; tri apply; ${edit}`, checkout);
  await eventually("app runs", () =>
    inside(project, "app", "echo named >/data/rows; echo bound >/bound/rows", checkout),
  );
  await eventually("db runs", () => inside(project, "db", "echo image >/data/rows; test -s /data/writers", checkout));
  await sh(project, "tri backup enable --schedule none", checkout);
}

/** Takes the project through a restore of its old backup, an apply, a rollback, and another apply. Then deletes it. */
export async function adoptOldProject(project: OldProject): Promise<void> {
  const expectData = async (after: string, writers: number): Promise<void> => {
    expect(await inside(project, "db", "cat /data/rows"), after).toBe("image\n");
    expect(await inside(project, "app", "cat /data/rows /bound/rows /bound/seed"), after).toBe("named\nbound\nseed\n");
    // Each process has written only after the previous one had ended.
    for (const service of ["db", "app"])
      expect(await inside(project, service, "uniq /data/writers | wc -l"), `${service}: ${after}`).toBe(`${writers}\n`);
  };
  await expectData("tri upgrade", 1);
  for (const service of ["db", "app"]) await inside(project, service, "echo later >/data/rows");
  const commands = ["tri backup restore --yes", "tri apply", "tri rollback --to-revision 1 --yes", "tri apply"];
  for (const [i, command] of commands.entries()) {
    await sh(project, command);
    await expectData(command, i + 2);
  }
  expect(await sh(project, "tri apply")).toContain("unchanged");
  expect(await inside(project, "app", "wc -l </data/runs")).toBe("3\n");
  await sh(project, "tri delete -f . --volumes");
}
