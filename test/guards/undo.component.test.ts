/** Goal: one `tri undo` reverts one command of a project, and never costs its data. */
import { writeFileSync } from "node:fs";
import {
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PROJECTS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Project,
  LIMITRANGES,
  SELECTED_NODE,
} from "@trireme/api";
import { VOLUME_NAMESPACE } from "@trireme/contracts";
import { afterAll, beforeEach, expect, it, vi } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);

let count = 0;
let name: string;
beforeEach(() => enter((name = `blog${++count}`)));

const claims = () => client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, name);
const projects = () => client.resource<Project>(PROJECTS, name);
const project = () => projects().get(name);
const until = (check: () => Promise<unknown>) => vi.waitFor(check, 10_000);
const released = () =>
  until(async () => {
    const { metadata, status } = await project();
    expect(status).toMatchObject({ observedGeneration: metadata.generation, phase: "Succeeded" });
  });

/** A service without replicas is released without a node. */
async function apply(image: string, volume = "data", flags = ""): Promise<void> {
  writeFileSync("uploads.ini", "a=1");
  const db = { image, scale: 0, restart: "always", volumes: [`${volume}:/data`, "./uploads.ini:/x.ini"] };
  writeFileSync("compose.yaml", JSON.stringify({ services: { db }, volumes: { [volume]: {} } }));
  await run(`tri apply --detach ${flags}`.trim());
  await released();
}

const undo = (id = ""): Promise<string> => run(`tri undo --yes ${id}`.trim());
const rows = async (): Promise<string[]> => (await run(`tri history -n ${name}`)).trim().split("\n").slice(1);

it("an apply is one entry, and its undo is a release that deletes no volume", async () => {
  await apply("db:1");
  await expect(undo()).rejects.toThrow("tri down");
  await projects().patch(name, { type: "merge", body: { spec: { deleteVolumes: ["earlier"] } } });
  await released();
  await apply("db:2");
  expect(await rows()).toEqual(
    [/tri apply +db: new/, /release requested$/, /admin +tri apply +db: image 1 -> 2$/].map((row) =>
      expect.stringMatching(row),
    ),
  );
  expect(await undo()).not.toMatch(/(Deployment|StatefulSet) \S+ updated/);
  const [undone, entry] = (await rows()).slice(-2);
  expect(entry).toContain(` tri undo ${undone!.split(" ")[0]} `);
  expect((await project()).spec.deleteVolumes).toBeUndefined();
  expect(await run(`tri get statefulsets -n ${name} -o yaml`)).toContain("image: db:1");
  await undo();
  expect(await run(`tri get statefulsets -n ${name} -o yaml`)).toContain("image: db:2");
  await expect(run("tri rollout undo db")).rejects.toThrow(`tri rollback ${name}`);
});

it("the undo of an apply overwrites no later release, and hides no data", async () => {
  await apply("db:1");
  await apply("db:2");
  const [id] = (await rows()).at(-1)!.split(" ");
  await apply("db:3", "other", "--switch-volumes db");
  await expect(undo(id)).rejects.toThrow("another release since");
  await expect(undo()).rejects.toThrow("has its data in the volume other");
});

it.each(["down -f .", "down -f . --volumes"])("the undo of %s restores volumes and revisions", async (down) => {
  await apply("db:1");
  await apply("db:2");
  await claims().patch("data", { type: "merge", body: { metadata: { annotations: { [SELECTED_NODE]: "node1" } } } });
  await until(async () => {
    const volume = await client
      .resource<PersistentVolume>(PERSISTENTVOLUMES)
      .get((await claims().get("data")).spec.volumeName ?? "none");
    expect(volume.metadata.annotations?.[VOLUME_NAMESPACE]).toBeDefined();
  });
  const bound = (await claims().list()).items.map(({ spec: { volumeName } }) => ({
    spec: { volumeName },
    status: { phase: "Bound" },
  }));
  await run(`tri ${down}`);
  await undo();
  await until(async () => expect((await claims().list()).items).toMatchObject(bound));
  expect(await run("tri rollback --history")).toMatch(/^1 .*good.*\n2 .*good/m);
  expect(await run(`tri get statefulsets -n ${name} -o yaml`)).toContain("image: db:2");
});

it("an undo starts no release without the claims, and the next one continues it", async () => {
  await apply("db:1");
  const limits = client.resource<KubeObject>(LIMITRANGES, name);
  const spec = { limits: [{ type: "PersistentVolumeClaim", max: { storage: "1" } }] };
  await limits.create({ metadata: { name: "tiny" }, spec } as KubeObject);
  await run("tri down -f . --volumes");
  await expect(undo()).rejects.toThrow("Failed to create PersistentVolumeClaim");
  await expect(project()).rejects.toThrow("not found");
  await client.as("system:serviceaccount:kube-system:namespace-controller").resource(LIMITRANGES, name).delete("tiny");
  expect(await undo()).toContain("volume data: restored");
  await released();
});

it("the undo of an apply removes the service that it added, but not its volume", async () => {
  const add = (service: string): Promise<string> => {
    const services = { [service]: { image: "v1", volumes: [`${service}:/${service}`] } };
    writeFileSync("compose.yaml", JSON.stringify({ services, volumes: { [service]: {} } }));
    return run("tri apply");
  };
  await add("first");
  await add("added");
  await undo();
  expect((await run(`tri get statefulsets -n ${name} -o name`)).match(/\w+$/gm)).toEqual(["first"]);
  expect((await claims().get("added")).metadata.deletionTimestamp).toBeUndefined();
});

it("undoes down --volumes of a project from before the kind Project", async () => {
  await apply("db:1");
  await projects().delete(name);
  await run("tri down -f . --volumes");
  expect(await undo()).toContain("volume data: restored");
});

it("describes the undo of down in the words of the file", async () => {
  const services = {
    web: { image: "v1", ports: ["8099:80"], volumes: ["data:/data"] },
    seed: { image: "task", restart: "no" },
  };
  writeFileSync("compose.yaml", JSON.stringify({ services, volumes: { data: {} } }));
  await run("tri apply --detach");
  await until(() => claims().get("data"));
  await until(() => run(`tri get statefulset/web job/seed -n ${name}`));
  await run("tri down -f . --volumes");
  const output = await run(`tri undo --dry-run -p ${name}`);
  expect(output).toContain("- seed runs again from the start.");
  expect(output).not.toMatch(/Job|Service|StatefulSet|Namespace|claim|workload/);
});
