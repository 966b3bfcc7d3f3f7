/**
 * A project that release 0.2.0 has applied. `old-project/revision.json` is the revision that this release recorded for
 * `old-project/compose.yaml`, so neither may change. Applying its objects saves building that release.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { COMPOSE_MANAGER, PART_OF_LABEL } from "@trireme/extensions";
import { expect, onTestFinished } from "vitest";
import { busyboxImage, helloImages } from "../../../deploy/images/hello.ts";
import { packImages } from "../../../deploy/images/image.ts";
import { ROOT, kubectlPath } from "../cluster.ts";
import { eventually, must } from "../process.ts";

const NAME = "old-project";

/** Takes the project through the first apply of this release, a rollback, and another apply. */
export async function adoptOldProject(cluster: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "trireme-old-project-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  cpSync(join(import.meta.dirname, NAME), folder, { recursive: true });
  const env = {
    PATH: `${ROOT}:${process.env["PATH"]}`,
    COMPOSE_PROJECT_NAME: NAME,
    KUBECONFIG: `/var/lib/trireme/${cluster}/admin.kubeconfig`,
    TRIREME_CLUSTER: cluster,
  };
  const sh = (script: string): Promise<string> =>
    must("bash", ["-eo", "pipefail", "-c", script], { cwd: folder, env, timeoutMs: 300_000 });
  const inside = (service: string, script: string): Promise<string> => sh(`tri exec -T ${service} sh -ec '${script}'`);

  const [hello] = await helloImages();
  const image = { ...hello!, name: "trireme.local/with-volume:1", config: { ...hello!.config, volumes: ["/data"] } };
  writeFileSync(join(folder, "images.tar"), await packImages([image, await busyboxImage()], process.arch));
  writeFileSync(join(folder, "objects.json"), JSON.stringify(oldObjects(readFileSync(join(folder, "revision.json")))));
  const kubectl = await kubectlPath();
  await sh(`tri image load images.tar
    ${kubectl} apply --server-side --field-manager ${COMPOSE_MANAGER} -f objects.json
    ${kubectl} wait -n ${NAME} --for=condition=Complete job/migrate --timeout=200s`);
  await eventually("app runs", () => inside("app", "echo named >/data/rows; echo bound >/bound/rows"));
  await eventually("db runs", () => inside("db", "echo image >/data/rows; test -s /data/writers"));

  const refusal = await sh("! tri apply 2>&1");
  expect(refusal).toContain("error[data-at-risk]");
  await sh(/tri exec .*/.exec(refusal)![0]);

  for (const [i, command] of ["tri apply", "tri rollback --to-revision 1", "tri apply"].entries()) {
    await sh(command);
    expect(await inside("db", "cat /data/rows"), command).toBe("image\n");
    expect(await inside("app", "cat /data/rows /bound/rows /bound/seed"), command).toBe("named\nbound\nseed\n");
    // One more process has written, and only after the previous one had ended.
    for (const service of ["db", "app"])
      expect(await inside(service, "uniq /data/writers | wc -l"), `${service}: ${command}`).toBe(`${i + 2}\n`);
  }
  expect(await sh("tri apply")).toContain("unchanged");
  expect(await inside("app", "wc -l </data/runs")).toBe("4\n");
  await sh("tri delete -f . --volumes");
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
