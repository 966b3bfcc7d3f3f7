/** Goal: commands delete only the data that the user names, and their advice works as printed. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  CONFIGMAPS,
  DEPLOYMENTS,
  HOSTNAME_LABEL,
  type KubeObject,
  NAMESPACES,
  NETWORKPOLICIES,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Resource,
  SECRETS,
  SELECTED_NODE,
  SERVICES,
  STATEFULSETS,
  claimsOf,
  podSpecOf,
} from "@trireme/api";
import { IMPORT_READ_ONLY, PART_OF_LABEL, VOLUME_ANNOTATIONS, VOLUME_NAMESPACE } from "@trireme/contracts";
import { listMembers } from "@trireme/release";
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { deleteTargets } from "../../services/cli/src/kubectl/objects/delete.ts";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);

let count = 0;
let project: string;
beforeEach(() => {
  project = `shop${++count}`;
  enter(project);
});

const SPEC = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
const HOST_VOLUME = { accessModes: SPEC.accessModes, capacity: { storage: "1Gi" }, hostPath: { path: "/data" } };
const claims = () => client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, project);
const volumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
const phase = async (name: string) => (await claims().get(name)).status?.phase;

/** Returns the names of the objects that are not being deleted. */
async function names(resource: Pick<Resource, "kind"> = PERSISTENTVOLUMECLAIMS): Promise<string[]> {
  const { items } = await client
    .resource<KubeObject>(resource as Resource, resource === NAMESPACES ? undefined : project)
    .list();
  return items.flatMap(({ metadata }) => (metadata.deletionTimestamp ? [] : metadata.name));
}

async function mounted(): Promise<readonly string[]> {
  return (await listMembers(client, project)).flatMap((object) => claimsOf(podSpecOf(object)));
}

function apply(mounts: string, declared = "", flags = "", others = ""): Promise<string> {
  writeFileSync("compose.yaml", `services: {db: {image: db, volumes: [${mounts}]}, ${others}}\nvolumes: {${declared}}`);
  return run(`tri apply ${flags}`.trim());
}

const applyData = () => apply("data:/data", "data: {}");
const down = (flags = "") => run(`tri down -f . ${flags}`.trim());

/** Returns the part of a command's error that matches. */
async function advice(command: Promise<string>, pattern: RegExp): Promise<string> {
  await expect(command).rejects.toThrow(pattern);
  return pattern.exec(await command.catch(String))![0];
}

describe("down", () => {
  it("deletes volumes and their namespace only with --volumes", async () => {
    await applyData();
    const [flag] = /\S+(?= deletes it)/.exec(await down()) ?? [];
    expect([await names(), await names(STATEFULSETS)]).toEqual([["data"], []]);
    await down(flag);
    expect(await names(NAMESPACES)).not.toContain(project);
  });

  it("keeps an external volume, a foreign one with the project's label, and their namespace", async () => {
    await applyData();
    await claims().create({ metadata: { name: "foreign", labels: { [PART_OF_LABEL]: project } }, spec: SPEC });
    await apply("data:/data", "data: {external: true}", "--volumes");
    await down("--volumes --remove-orphans");
    expect(await names()).toEqual(["data", "foreign"]);
  });

  it("deletes the volumes of manifests only with --volumes", async () => {
    const objects = [
      { kind: "Namespace", metadata: { name: project } },
      { kind: "ConfigMap", metadata: { name: "settings", namespace: project } },
      { kind: "PersistentVolumeClaim", metadata: { name: "data", namespace: project }, spec: SPEC },
      { kind: "PersistentVolume", metadata: { name: project }, spec: HOST_VOLUME },
    ];
    writeFileSync("app.yaml", objects.map((one) => JSON.stringify({ apiVersion: "v1", ...one })).join("\n---\n"));
    await run("tri apply -f .");
    const [flag] = /\S+(?= deletes it)/.exec(await down()) ?? [];
    expect(await names()).toEqual(["data"]);
    expect(await names(CONFIGMAPS)).not.toContain("settings");
    expect((await volumes.get(project)).metadata.deletionTimestamp).toBeUndefined();
    await down(flag);
    expect(await names(NAMESPACES)).not.toContain(project);
  });

  it("deletes no volume that a forged claim names", async () => {
    await apply("");
    await volumes.create({ metadata: { name: project }, spec: HOST_VOLUME });
    const annotations = { [VOLUME_ANNOTATIONS.source]: "folder:./a", [VOLUME_ANNOTATIONS.folder]: "/data" };
    const metadata = { name: "forged", labels: { [PART_OF_LABEL]: project }, annotations };
    await claims().create({ metadata, spec: { ...SPEC, volumeName: project } });
    await down("--volumes");
    expect((await volumes.get(project)).metadata.deletionTimestamp).toBeUndefined();
  });

  it("advises how to mount an anonymous volume again", async () => {
    await apply("/data");
    const before = await mounted();
    await apply("/data", "", /--reuse-volume [\w-]+/.exec(await down())![0]);
    expect(await mounted()).toEqual(before);
  });
});

describe("apply", () => {
  it("deletes an unused volume only with --volumes", async () => {
    await applyData();
    await apply("");
    expect(await names()).toEqual(["data"]);
    await apply("", "", "--volumes");
    expect(await names()).toEqual([]);
  });

  it("advises a command that deletes an unused volume of this project, from any folder", async () => {
    await applyData();
    const [command] = /tri delete volume data -p \S+(?=` deletes it)/.exec(await apply(""))!;
    enter("other-folder");
    await run(command);
    expect(await names()).toEqual([]);
  });

  it("keeps the volume of a service that is not applied", async () => {
    await applyData();
    await down();
    await apply("data:/data", "data: {}", "--volumes web", "web: {image: web}");
    expect(await names()).toEqual(["data"]);
  });

  it("keeps the volume of an inactive profile", async () => {
    const tool = "tool: {image: tool, profiles: [tools], volumes: [data:/data]}";
    await apply("", "data: {}", "--profile tools", tool);
    await apply("", "data: {}", "--volumes", tool);
    expect(await names()).toEqual(["data"]);
  });

  it("does not replace a volume whose class has changed", async () => {
    await applyData();
    const { uid } = (await claims().get("data")).metadata;
    await expect(apply("data:/data", "data: {x-trireme: {storage_class: fast}}")).rejects.toThrow("moves no data");
    // Only the server rejects a smaller size.
    await expect(apply("data:/data", "data: {x-trireme: {size: 1g}}")).rejects.toThrow("Forbidden");
    await expect(run("tri plan")).rejects.toThrow("Forbidden");
    expect((await claims().get("data")).metadata.uid).toBe(uid);
  });

  it("refuses a renamed volume, and advises how to keep the data", async () => {
    await applyData();
    await apply("new:/data", "new: {}", await advice(apply("new:/data", "new: {}"), /--reuse-volume \w+/));
    expect(await mounted()).toEqual(["data"]);
  });

  it("switches volumes and rolls back only as advised, and deletes neither", async () => {
    await applyData();
    await apply("new:/data", "new: {}", await advice(apply("new:/data", "new: {}"), /--switch-volumes \w+/));
    expect(await mounted()).toEqual(["new"]);
    await run(await advice(run("tri rollback --to-revision 1"), /tri rollback .*--force/));
    expect([await mounted(), await names()]).toEqual([["data"], ["data", "new"]]);
  });

  it("does not replace the copy of a folder by an empty one", async () => {
    await apply("");
    const annotations = { [VOLUME_ANNOTATIONS.source]: "folder:./site", [IMPORT_READ_ONLY]: "true" };
    await claims().create({ metadata: { name: "site", annotations }, spec: { ...SPEC, volumeName: "pv" } });
    writeFileSync("compose.yaml", "services: {db: {image: db, volumes: [./site:/site:ro]}}");
    mkdirSync("site");
    expect(await run("tri plan")).not.toContain("copy from");
    writeFileSync("site/index.html", "");
    expect(await run("tri plan")).toContain("copy from");
  });

  it("advises how to repair a claim that is recorded for two folders", async () => {
    await apply("");
    const annotations = { [VOLUME_ANNOTATIONS.source]: "folder:./a\nfolder:./b", [VOLUME_ANNOTATIONS.folder]: "/a" };
    await claims().create({ metadata: { name: "both", annotations }, spec: SPEC });
    await run(await advice(apply("./a:/a, ./b:/b"), /tri delete volume [^`]+/));
    await apply("./a:/a, ./b:/b");
  });

  it("advises how to copy a file that is mounted from another machine", async () => {
    writeFileSync("app.ini", "a=1");
    await apply("./app.ini:/app.ini");
    const [claim] = await mounted();
    const nodes = client.resource<Node>(NODES);
    const { status } = await nodes.get("node1");
    const setBoot = async (bootID: string) => {
      const body = { status: { nodeInfo: { bootID } } };
      await nodes.patch("node1", { type: "merge", subresource: "status", body });
    };
    await setBoot("other");
    onTestFinished(() => setBoot(status!.nodeInfo!.bootID!));
    writeFileSync("app.ini", "a=2");
    await apply("./app.ini:/app.ini", "", await advice(apply("./app.ini:/app.ini"), /--switch-volumes \w+/));
    expect(await mounted()).not.toContain(claim);
    expect(await names()).toContain(claim);
  });

  it("shares no path with a claim that only names it", async () => {
    writeFileSync("app.conf", "a=1");
    await apply("");
    const path = join(process.cwd(), "app.conf");
    const annotations = { [VOLUME_ANNOTATIONS.folder]: path, [VOLUME_ANNOTATIONS.node]: "node1" };
    await claims().create({ metadata: { name: "forged", annotations }, spec: SPEC });
    await apply("./app.conf:/app.conf:ro");
    const shared = (await volumes.list()).items.filter(({ spec }) => spec.hostPath?.path === path);
    expect(shared.map(({ spec }) => spec.claimRef?.name)).toEqual([expect.not.stringContaining("forged")]);
  });
});

describe("delete", () => {
  it("changes nothing in a dry run", async () => {
    await apply("/data");
    const before = [(await claims().list()).items, await names(SECRETS)];
    for (const flag of ["", " --volumes"]) await run(`tri delete -f . --dry-run=client${flag}`);
    await run(`tri delete pvc --all -n ${project} --dry-run=client`);
    expect([(await claims().list()).items, await names(SECRETS)]).toEqual(before);
  });

  it("guesses neither names nor a namespace", async () => {
    await apply("unique:/data", "unique: {}");
    await expect(run("tri delete -f . -l a=b --volumes")).rejects.toThrow("cannot be combined");
    enter("elsewhere");
    await expect(run(`tri delete pvc -n ${project}`)).rejects.toThrow("-l or --all");
    await expect(run("tri delete pvc unique")).rejects.toThrow("the namespace is not specified");
    expect(await names()).toEqual(["unique"]);
  });

  it("spares an object that was created again", async () => {
    await applyData();
    const object = { metadata: { name: "data", namespace: project, uid: "earlier" } };
    await expect(deleteTargets(client, [{ resource: PERSISTENTVOLUMECLAIMS, object }])).rejects.toThrow("Precondition");
  });
});

it("secret remove deletes a secret in use only with --force", async () => {
  writeFileSync("value", "secret");
  await run(`tri secret set db-key --from-file value -n ${project}`);
  const spec = { containers: [{ name: "c", image: "db", envFrom: [{ secretRef: { name: "db-key" } }] }] };
  await client.resource<Pod>(PODS, project).create({ metadata: { name: "db" }, spec });
  const remove = `tri secret rm db-key -n ${project}`;
  await run(`${remove} ${await advice(run(remove), /--force/)}`);
  expect(await names(SECRETS)).toEqual([]);
});

it("undo deletes a claim only by the id that it advises, and after a confirmation", async () => {
  await apply("");
  await claims().create({ metadata: { name: "data" }, spec: SPEC });
  await expect.poll(() => run("tri history pvc/data")).toContain("volume data: new");
  const undo = await advice(run("tri undo pvc/data --yes"), /tri undo [^`]+(?=` to delete)/);
  await expect(run(undo)).rejects.toThrow("not confirmed");
  await run(`${undo} --dry-run --yes`);
  expect(await names()).toEqual(["data"]);
  await run(`${undo} --yes`);
  expect(await names()).toEqual([]);
});

it("a volume and a mounted file return after down --volumes, by the undo of each claim and the advice of why", async () => {
  writeFileSync("uploads.ini", "a=1");
  await apply("data:/data, ./uploads.ini:/x.ini", "data: {}");
  await claims().patch("data", { type: "merge", body: { metadata: { annotations: { [SELECTED_NODE]: "node1" } } } });
  const volume = async (claim: string) => volumes.get((await claims().get(claim)).spec.volumeName ?? "none");
  await expect.poll(async () => (await volume("data")).metadata.annotations?.[VOLUME_NAMESPACE]).toBeDefined();
  const before = await mounted();
  const { uid } = (await volume("data")).metadata;
  const file = before.find((name) => name !== "data")!;
  await client.resource<KubeObject>(CONFIGMAPS, project).create({ metadata: { name: "keeps-the-namespace" } });
  await down("--volumes");

  for (const name of ["pvc/data", `pvc/${file}`]) await run(`tri undo ${name} --yes`);
  const why = await run(`tri why pvc/${file}`).catch(String);
  expect(why).not.toContain("kubectl");
  await run(`${/tri apply.*/.exec(why)![0]} --detach`);
  expect((await volume(file)).spec.hostPath?.path).toBe(join(process.cwd(), "uploads.ini"));
  await expect.poll(() => Promise.all(before.map(phase))).toEqual(["Bound", "Bound"]);
  expect([await mounted(), (await volume("data")).metadata.uid]).toEqual([before, uid]);
});

it("node recover removes a node only after a confirmation", async () => {
  const nodes = client.resource<KubeObject>(NODES);
  await nodes.create({ metadata: { name: "lost" } });
  const flag = await advice(run("tri node recover lost"), /--yes/);
  await nodes.get("lost");
  await run(`tri node recover lost ${flag}`);
  await expect(nodes.get("lost")).rejects.toThrow("not found");
});

it("node remove does not remove a server", async () => {
  const record = { metadata: { name: "trireme-host-s2" }, data: { role: "server" } };
  await client.resource<KubeObject>(CONFIGMAPS, "kube-system").create(record);
  await expect(run("tri node remove s2 --force")).rejects.toThrow("is a server");
});

it("node remove gives up a volume only with the advised option", async () => {
  const nodes = client.resource<KubeObject>(NODES);
  await client.resource(NAMESPACES).create({ metadata: { name: project } });
  await nodes.create({ metadata: { name: "old" } });
  const matchExpressions = [{ key: HOSTNAME_LABEL, operator: "In", values: ["old"] }];
  await volumes.create({
    metadata: { name: "disk", labels: { [HOSTNAME_LABEL]: "old" } },
    spec: { ...HOST_VOLUME, nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } } },
  });
  await claims().create({ metadata: { name: "data" }, spec: { ...SPEC, storageClassName: "", volumeName: "disk" } });
  await expect.poll(async () => (await volumes.get("disk")).status?.phase).toBe("Bound");
  const flag = await advice(run("tri node remove old"), /(?<=has the data of: \S+\/data[^]*)--force/);
  await nodes.get("old");
  await run(`tri node remove old ${flag}`);
  await expect(nodes.get("old")).rejects.toThrow("not found");
});

it("node remove keeps a pod that may still write its volume", async () => {
  await client.resource(NAMESPACES).create({ metadata: { name: project } });
  await client.resource(NODES).create({ metadata: { name: "cut" } });
  const metadata = { name: "nas" };
  const nfs = { server: "nas", path: "/" };
  await volumes.create({ metadata, spec: { accessModes: SPEC.accessModes, capacity: HOST_VOLUME.capacity, nfs } });
  await claims().create({ metadata, spec: { ...SPEC, storageClassName: "", volumeName: "nas" } });
  await expect.poll(async () => (await volumes.get("nas")).status?.phase).toBe("Bound");
  const pods = client.resource<Pod>(PODS, project);
  const spec = { nodeName: "cut", containers: [{ name: "c", image: "i" }] };
  await pods.create({ metadata: { name: "web" }, spec });
  await pods.create({
    metadata,
    spec: { ...spec, volumes: [{ name: "v", persistentVolumeClaim: { claimName: "nas" } }] },
  });
  await expect(run("tri node remove cut --force")).rejects.toThrow(/delete pod nas[^]*pods of cut remain/);
  await expect(client.resource(NODES).get("cut")).rejects.toMatchObject({ code: "NotFound" });
  expect(await names(PODS)).toEqual(["nas"]);
});

it("run leaves no second server on the volume of a database", async () => {
  await apply("", "data: {}", "", "pg: {image: postgres, volumes: [data:/data]}");
  await run("tri run --dry-run=client pg psql");
  await run(await advice(run("tri run --dry-run=client --rm pg postgres"), /tri stop pg/));
  await run(`tri run --dry-run=client ${await advice(run("tri run --detach pg"), /--rm/)} pg`);
  await run("tri run --detach pg repair");
  writeFileSync("compose.yaml", "{services: {pg: {image: postgres}, web: {image: web, depends_on: [pg]}}}");
  await run(`tri run --detach ${await advice(run("tri run --detach web"), /--no-deps/)} web`);
});

it("run -v leaves no second server on the volume or folder of a database", async () => {
  await apply(
    "",
    "data: {name: rows}",
    "",
    "pg: {image: postgres, volumes: [data:/a, ./pg:/b]}, new: {image: postgres}",
  );
  for (const source of ["data", "rows", "./pg", "./pg/16", "."])
    await expect(run(`tri run --dry-run=client --rm -v ${source}:/data new`)).rejects.toThrow("second server");
  await run("tri run --dry-run=client --rm -v ./pg:/old:ro -v ./other:/data new");
  await run("tri stop pg");
  await expect(run("tri run --dry-run=client -v data:/data new")).rejects.toThrow("second server");
});

it("run changes neither the network nor the endpoints of the deployed service", async () => {
  const web = "image: web, healthcheck: {test: ok}";
  await apply("", "", "", `web: {${web}}`);
  writeFileSync("compose.yaml", `services: {web: {${web}, networks: [closed]}}\nnetworks: {closed: {internal: true}}`);
  const policies = async () => (await client.resource(NETWORKPOLICIES, project).list()).items;
  const before = await policies();
  expect(await run("tri run --detach -o yaml web")).not.toContain("serve-unready");
  expect(await policies()).toEqual(before);
});

describe("a file with the same project name", () => {
  const useFile = (services: string, declared = ""): void =>
    writeFileSync("compose.yaml", `services: {${services}}\nvolumes: {${declared}}`);

  it("keeps the volumes of an orphan's replicas", async () => {
    useFile("web: {image: web, scale: 2, volumes: [/data]}");
    await run("tri apply");
    const uids = async () =>
      (await claims().list()).items.map(({ metadata }) => metadata.deletionTimestamp ?? metadata.uid);
    const before = await uids();
    useFile("wiki: {image: wiki}");
    await run("tri apply --volumes");
    expect([before.length, await uids()]).toEqual([2, before]);
  });

  it("removes an alias that has passed from an orphan to its successor", async () => {
    const alias = "networks: {default: {aliases: [site]}}";
    for (const services of [`old: {image: web, ${alias}}`, `new: {image: web, ${alias}}`, "new: {image: web}"]) {
      useFile(services);
      await run("tri apply");
    }
    expect(await names(SERVICES)).toEqual(["new", "old"]);
  });

  it("removes other services and their volumes only with --remove-orphans", async () => {
    await applyData();
    useFile("wiki: {image: wiki}", "data: {}");
    const [flag] = /\S+(?= removes it)/.exec(await run("tri apply --volumes")) ?? [];
    await down("--volumes");
    expect([await names(), await names(STATEFULSETS)]).toEqual([["data"], ["db"]]);
    await run(`tri apply ${flag}`);
    expect([await names(), await names(STATEFULSETS)]).toEqual([["data"], []]);
  });

  it("records a revision whose rollback leaves one workload for the other service", async () => {
    await applyData();
    for (const services of ["wiki: {image: wiki}", "db: {image: db, hostname: h, volumes: [data:/data]}"]) {
      useFile(services, "data: {}");
      await run("tri apply");
    }
    await run("tri rollback --to-revision 2");
    expect([await names(STATEFULSETS), await names(DEPLOYMENTS)]).toEqual([["db"], ["wiki"]]);
  });

  it("does not delete the volumes of a project that is down", async () => {
    await apply("data:/data, /tables", "data: {}");
    await down();
    useFile("wiki: {image: wiki}");
    const [flags] = /--remove-orphans \S+/.exec(await down("--volumes")) ?? [];
    expect(await names()).toEqual(["data", "db-tables"]);
    await down(flags);
    expect(await names()).toEqual([]);
  });

  it.each([
    ["the volume data", "volumes: [data:/data]"],
    ["the route", "x-trireme: {host: renamed.example, port: 80}"],
  ])("starts no second service on %s", async (reason, keys) => {
    useFile(`old: {image: db, ${keys}}`, "data: {}");
    await run("tri apply --detach");
    useFile(`renamed: {image: db, ${keys}}`, "data: {}");
    await run(
      `tri apply --detach ${await advice(run("tri apply --detach"), new RegExp(`(?<=share ${reason}[^]*add )[\\w-]+`))}`,
    );
  });
});

it("run does not take the place of the release that carries over a copied configuration", async () => {
  const nodes = client.resource<KubeObject>(NODES);
  await nodes.create({ metadata: { name: "second" } });
  onTestFinished(async () => void (await nodes.delete("second")));
  writeFileSync("app.ini", "a=1");
  await apply("./app.ini:/app.ini");
  const pod = () => run("tri run --detach -o yaml db true");
  expect(await pod()).toContain("claimName");
  writeFileSync("app.ini", "a=2");
  expect(await pod()).not.toContain("claimName");
});

it("run has the hostname of its service, as in compose", async () => {
  writeFileSync("compose.yaml", "services: {web: {image: web, hostname: box}}");
  expect(await run("tri run --dry-run=client -o yaml web")).toContain("hostname: box");
});
