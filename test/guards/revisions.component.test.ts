/** Goal: a revision is all that runs, a rollback returns all of it, and a restart is judged like a release. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import {
  DEPLOYMENTS,
  type Deployment,
  type KubeObject,
  PODS,
  PROJECTS,
  type Pod,
  type Project,
  type ProjectSpec,
  RESTARTED_AT,
  SECRETS,
  STATEFULSETS,
  type Secret,
} from "@trireme/api";
import { isClaim, listMembers, listVersionSecrets, storeOf } from "@trireme/release";
import { afterAll, beforeEach, expect, it, vi } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, enter, failing, stop } = await startCluster();
afterAll(stop);

let count = 0;
let name: string;
beforeEach(() => {
  enter((name = `shop${++count}`));
  failing.clear();
});

const project = () => client.resource<Project>(PROJECTS, name).get(name);
const web = () => client.resource<Deployment>(DEPLOYMENTS, name).get("web");
const until = (check: () => Promise<unknown>) => vi.waitFor(check, 20_000);

function apply(keys: string, rest = "", flags = ""): Promise<string> {
  writeFileSync("compose.yaml", `services: {web: {${keys}}, other: {image: v1}}\n${rest}`);
  return run(`tri apply ${flags}`.trim());
}

function setSecret(value: string): Promise<string> {
  writeFileSync("value", value);
  return run(`tri secret set CODE --from-file value -n ${name}`);
}

/** Returns the value that a new pod of `web` would get. */
async function code(): Promise<string> {
  const { secretKeyRef } = (await web()).spec.template.spec!.containers[0]!.env![0]!.valueFrom!;
  return atob((await client.resource<Secret>(SECRETS, name).get(secretKeyRef!.name!)).data!["CODE"]!);
}

it("returns to the old value of a stored secret, keeps it in a restart, and shows no value", async () => {
  await setSecret("first-value");
  await apply("image: v1, environment: [CODE]");
  await setSecret("second-value");
  expect(await code()).toBe("first-value");
  const shown = [await run("tri plan"), await run("tri plan --diff")];
  expect(shown[0]).toContain("web: secret CODE changed");
  shown.push(await apply("image: bad, environment: [CODE]").catch(String), await run("tri restart web"));
  expect([shown[2], await code()]).toEqual([expect.stringContaining("rolled back to revision 1"), "first-value"]);
  await apply("image: v1, environment: [CODE]");
  expect(await code()).toBe("second-value");
  await expect(run(`tri secret rm CODE -n ${name}`)).rejects.toThrow("uses CODE");
  shown.push(await run("tri rollback"), await run("tri rollback --history"), JSON.stringify(await project()));
  expect(await code()).toBe("first-value");
  for (const value of ["first-value", "second-value"])
    expect(shown.join()).not.toMatch(new RegExp(`${value}|${btoa(value)}`));
});

it("returns to the old files of configs and secrets, and names the mounts that it cannot return", async () => {
  const release = (image: string, text: string): Promise<string> => {
    for (const file of ["app.conf", "key"]) writeFileSync(file, text);
    const keys = `image: ${image}, configs: [app], secrets: [key], volumes: ["./site:/site:ro"]`;
    return apply(keys, "configs: {app: {file: app.conf}}\nsecrets: {key: {file: key}}");
  };
  mkdirSync("site");
  await release("v1", "good");
  await expect(release("bad", "broken")).rejects.toThrow(`these mounts of the machine: ${process.cwd()}/site\n`);
  const members = await listMembers(client, name);
  const config = (await web()).spec.template.spec!.volumes!.find(({ configMap }) => configMap)!.configMap!.name;
  expect(members.find(({ metadata }) => metadata.name === config)).toMatchObject({ data: { app: "good" } });
  expect(members.find(({ metadata }) => metadata.name === "key")).toMatchObject({ data: { key: btoa("good") } });
});

it("a failed release leaves no pod on an edited file of the machine, and the next mounts that file", async () => {
  const release = (image: string, text: string): Promise<string> => {
    writeFileSync("nginx.conf", text);
    return apply(`image: ${image}, volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]`);
  };
  const mounted = async () => {
    const { containers, volumes } = (await web()).spec.template.spec!;
    const { persistentVolumeClaim, secret } = volumes![0]!;
    if (persistentVolumeClaim) return "the file itself";
    const { data } = await client.resource<Secret>(SECRETS, name).get(secret!.secretName!);
    return atob(data![containers[0]!.volumeMounts![0]!.subPath!]!);
  };
  await release("v1", "good");
  await expect(release("bad", "good")).rejects.toThrow("rolled back to revision 1");
  expect(await mounted()).toBe("the file itself");
  for (const text of ["broken", "still broken"]) {
    await expect(release("bad", text)).rejects.toThrow(`have the old content of ${process.cwd()}/nginx.conf`);
    expect([await mounted(), readFileSync("nginx.conf", "utf8")]).toEqual(["good", text]);
  }
  await release("v1", "good");
  expect(await mounted()).toBe("the file itself");
});

it("records the commit, and a rollback returns to it", async () => {
  for (const folder of ["objects", "refs"]) mkdirSync(`.git/${folder}`, { recursive: true });
  const release = (image: string, digit: string): Promise<string> => {
    writeFileSync(".git/HEAD", `${digit.repeat(40)}\n`);
    vi.stubEnv("GITHUB_HEAD_REF", `branch-${digit}`);
    return apply(`image: ${image}`).catch(String);
  };
  await release("v1", "a");
  await release("v1", "c");
  await release("bad", "b");
  expect((await project()).status?.revisions?.map(({ commit }) => commit?.[0])).toEqual(["a", "b", "a"]);
  expect(await run("tri rollback --history")).toMatch(/ b{7} on branch-b +apply +failed.*\n.* a{7} on branch-a /);
});

it("a restart has the commit of the project's folder, and its revision keeps its own", async () => {
  for (const folder of ["objects", "refs"]) mkdirSync(`.git/${folder}`, { recursive: true });
  writeFileSync(".git/HEAD", "a".repeat(40));
  await apply("image: v1");
  writeFileSync(".git/HEAD", "b".repeat(40));
  await run("tri restart web");
  const { spec, status } = await project();
  expect([spec, ...status!.revisions!].map(({ commit }) => commit?.[0])).toEqual(["b", "a"]);
});

it("lists a scheduled service after a release, and rejects a misspelt project", async () => {
  expect(await apply('image: v1, x-trireme: {schedule: "0 3 * * *"}')).toMatch(/web +0\/0 +Scheduled \(0 3 /);
  await expect(run("tri ps -p sohp")).rejects.toThrow("there is no project sohp");
  expect(await run("tri ps -p default")).toContain("No pods found");
});

it("a restart keeps the scale and adds no revision, and the old pods return if it fails", async () => {
  await apply("image: v1, expose: [80]");
  await run("tri scale web=2");
  await run("tri restart web");
  const { replicas, template } = (await web()).spec;
  expect([replicas, (await project()).status?.revisions?.length]).toEqual([2, 1]);
  expect(template.metadata?.annotations).toHaveProperty([RESTARTED_AT]);
  failing.add("v1");
  await expect(run("tri restart web")).rejects.toThrow("was rolled back");
  expect((await web()).spec).toMatchObject({ replicas, template });
});

it("a service that changes to start-first keeps its volume, and its old pod until the release is good", async () => {
  const release = (image: string, keys = "", flags = ""): Promise<string> => {
    const shared = `image: ${image}, volumes: [data:/data]`;
    writeFileSync(
      "compose.yaml",
      `services: {web: {${shared}, ${keys}}, task: {${shared}, restart: "no"}}\nvolumes: {data: {}}`,
    );
    return run(`tri apply ${flags}`.trim());
  };
  const FIRST = "deploy: {update_config: {order: start-first}}";
  const uids = async () =>
    [await client.resource<Pod>(PODS, name).get("web-0"), ...(await listMembers(client, name)).filter(isClaim)].map(
      ({ metadata }) => metadata.deletionTimestamp ?? metadata.uid,
    );
  await release("v1");
  const before = await uids();
  await expect(release("bad", FIRST)).rejects.toThrow("was rolled back");
  expect(await uids()).toEqual(before);
  expect(await release("v2", FIRST)).toContain("web: restarts, without downtime");
  expect((await client.resource<KubeObject>(STATEFULSETS, name).list()).items).toEqual([]);
  expect((await listMembers(client, name)).filter(isClaim).map(({ metadata }) => metadata.uid)).toEqual(
    before.slice(1),
  );
});

it("says that the data has no way back without backups, and may be newer after a rollback", async () => {
  const release = (image: string) => apply(`image: ${image}, volumes: [data:/data]`, "volumes: {data: {}}");
  expect(await release("v1")).not.toContain("no way back");
  expect(await release("v2")).toContain("backups are off, so there will be no way back for the data");
  expect(await run("tri plan")).not.toContain("no way back");
  expect(await run("tri rollback --dry-run")).toMatch(/the data may be newer than the code.*--data/);
  await run("tri down");
  expect(await release("v3")).toContain("no way back");
});

it("the dry run of up is the plan, and changes nothing", async () => {
  mkdirSync("data");
  writeFileSync("compose.yaml", "services: {web: {image: v1, volumes: [./data:/data]}}");
  const plan = await run("tri plan");
  expect(plan).toContain(`new, mounts ${process.cwd()}/data`);
  expect(await run("tri up --dry-run")).toBe(plan);
  await expect(project()).rejects.toThrow("not found");
});

it("a patch removes a project, and inherits no request to delete a volume", async () => {
  await apply("image: v1, volumes: [data:/data]", "volumes: {data: {}}");
  const [claim] = (await listMembers(client, name)).filter(isClaim);
  const patch = (spec: ProjectSpec) =>
    client.resource<Project>(PROJECTS, name).patch(name, { type: "merge", body: { spec } });
  await patch({ deleteVolumes: [claim!.metadata.uid!] });
  await patch({ suspend: true, remove: true });
  await until(async () => expect((await project()).status?.phase).toBe("Removed"));
  expect([await listMembers(client, name), await listVersionSecrets(storeOf(client, name))]).toEqual([[claim], []]);
});
