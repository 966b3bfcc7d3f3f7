/**
 * Projects that an older release has applied. `old-project/revision.json` is the revision that release 0.2.0 recorded
 * for `old-project/compose.yaml`, so neither may change. Applying its objects saves building that release.
 */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";
import { COMPOSE_MANAGER, PART_OF_LABEL } from "@trireme/extensions";
import { expect } from "vitest";
import { busyboxImage, helloImages } from "../../../deploy/images/hello.ts";
import { packImages } from "../../../deploy/images/image.ts";
import { ROOT, kubectlPath } from "../cluster.ts";
import { eventually, must } from "../process.ts";

const NAME = "old-project";

export interface OldProject {
  readonly cluster: string;
  /** A new folder, which has the name of the project. */
  readonly folder: string;
  /** The release that applies the project first. */
  readonly version: string;
}

/** Runs a script with the `tri` of a checkout. */
function sh({ cluster, folder }: OldProject, script: string, checkout = ROOT): Promise<string> {
  const env = {
    PATH: `${checkout}:${process.env["PATH"]}`,
    COMPOSE_PROJECT_NAME: basename(folder),
    KUBECONFIG: `/var/lib/trireme/${cluster}/admin.kubeconfig`,
    TRIREME_CLUSTER: cluster,
  };
  return must("bash", ["-eo", "pipefail", "-c", script], { cwd: folder, env, timeoutMs: 300_000 });
}

const inside = (project: OldProject, service: string, script: string, checkout = ROOT): Promise<string> =>
  sh(project, `tri exec -T ${service} sh -ec '${script}'`, checkout);

/** Creates the project with the script `apply`, and writes to its volumes. */
async function create(project: OldProject, apply: string, checkout = ROOT): Promise<void> {
  cpSync(join(import.meta.dirname, NAME), project.folder, { recursive: true });
  const [hello] = await helloImages();
  const image = { ...hello!, name: "trireme.local/with-volume:1", config: { ...hello!.config, volumes: ["/data"] } };
  writeFileSync(join(project.folder, "images.tar"), await packImages([image, await busyboxImage()], process.arch));
  const revision = readFileSync(join(project.folder, "revision.json"));
  writeFileSync(join(project.folder, "objects.json"), JSON.stringify(oldObjects(revision)));
  await sh(project, `tri image load images.tar; ${apply}`, checkout);
  await eventually("app runs", () =>
    inside(project, "app", "echo named >/data/rows; echo bound >/bound/rows", checkout),
  );
  await eventually("db runs", () => inside(project, "db", "echo image >/data/rows; test -s /data/writers", checkout));
}

/** Applies the project with the `tri` of an older checkout. Then edits it, so that the next apply replaces its pods. */
export function applyOldProject(project: OldProject, checkout: string): Promise<void> {
  return create(project, "tri apply; sed -i '/^x-service/a\\  environment: [EDITED=1]' compose.yaml", checkout);
}

/** Creates the objects of release 0.2.0. The project must be named `old-project`. */
export async function replayOldProject(project: OldProject): Promise<void> {
  const kubectl = await kubectlPath();
  const apply = `${kubectl} apply --server-side --field-manager ${COMPOSE_MANAGER} -f objects.json
    ${kubectl} wait -n ${NAME} --for=condition=Complete job/migrate --timeout=200s`;
  await create(project, apply);
}

/** Takes the project through the first apply of this release, a rollback, and another apply. Then deletes it. */
export async function adoptOldProject(project: OldProject): Promise<void> {
  const expectData = async (after: string, writers: number): Promise<void> => {
    expect(await inside(project, "db", "cat /data/rows"), after).toBe("image\n");
    expect(await inside(project, "app", "cat /data/rows /bound/rows /bound/seed"), after).toBe("named\nbound\nseed\n");
    // Each process has written only after the previous one had ended.
    for (const service of ["db", "app"])
      expect(await inside(project, service, "uniq /data/writers | wc -l"), `${service}: ${after}`).toBe(`${writers}\n`);
  };
  await expectData("tri upgrade", 1);
  // That release kept the data of an image's VOLUME in the pod.
  if (project.version === "0.2.0") {
    const refusal = await sh(project, "! tri apply 2>&1");
    expect(refusal).toContain("error[data-at-risk]");
    await sh(project, /tri exec .*/.exec(refusal)![0]);
  }
  for (const [i, command] of ["tri apply", "tri rollback --to-revision 1", "tri apply"].entries()) {
    await sh(project, command);
    await expectData(command, i + 2);
  }
  expect(await sh(project, "tri apply")).toContain("unchanged");
  expect(await inside(project, "app", "wc -l </data/runs")).toBe("4\n");
  await sh(project, "tri delete -f . --volumes");
}

/** Returns the list of objects that the old release created for a revision. */
function oldObjects(revision: Buffer): object {
  const { application } = JSON.parse(revision.toString()) as { application: { objects: object[] } };
  const namespace = {
    apiVersion: "v1",
    kind: "Namespace",
    metadata: { name: NAME, labels: { [PART_OF_LABEL]: NAME } },
  };
  const history = {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "tri.revision.1", namespace: NAME, labels: { "trireme.dev/revision": "1" } },
    type: "trireme.dev/revision.v1",
    data: { revision: gzipSync(revision).toString("base64") },
  };
  return { apiVersion: "v1", kind: "List", items: [namespace, history, ...application.objects] };
}
