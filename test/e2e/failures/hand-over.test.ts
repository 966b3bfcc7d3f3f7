/**
 * Goal: a shutdown and the reboot of all machines fail no page and no upload, and lose nothing. Method: a dedicated
 * cluster of three machines, of which one has the address, the primary, the only replica of the pages and the uploads.
 * A visitor with a timeout of 30 s and no retry uses the address, and records what was acknowledged.
 */
import { globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { EXCLUDED_FROM_LOAD_BALANCERS, type Node, type Pod, internalIpv4, isPodReady } from "@trireme/api";
import { sleep } from "@trireme/base";
import { BUSYBOX_IMAGE, holderConditionOf, isHandingOver, isMember, isPrimary } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, kubectlPath, ownCluster } from "../cluster.ts";
import { buildPostgresImages } from "../postgres/build.ts";
import { must, within } from "../process.ts";

const TIMEOUT = { timeout: 900_000 };
const WAIT_MS = 240_000;
const PATIENCE_MS = 30_000;
const VISIT_EVERY_MS = 250;
const PORTS = { page: 8_651, upload: 8_652, db: 8_653 };
const MACHINES = ["server1", "server2", "server3"];
/** Stores a file with the name of the query, or lists the files. */
const CGI = String.raw`#!/bin/sh
if [ -n "$$QUERY_STRING" ]; then touch "/up/$$QUERY_STRING" && out=ok; else out=$$(ls /up); fi
printf '\r\n%s\n' "$$out"`;
const cwd = mkdtempSync(join(tmpdir(), "trireme-hand-over-"));
const tri = ownCluster("hand", { cwd });
const KUBECONFIG = `/var/lib/trireme/${CLUSTER.slice(0, 14)}-hand/admin.kubeconfig`;
let address = "";
let home = "";
let lastId = 0;

const list = async <T>(what: string): Promise<T[]> => JSON.parse(await tri(`get ${what} -o json`)).items;
const holder = async (): Promise<string | undefined> =>
  (await list<Node>("nodes")).find((node) => holderConditionOf(node)?.status === "True")?.metadata.name;
const isWhole = (): Promise<string> => within(WAIT_MS, "the cluster is whole", () => tri("cluster reboot --dry-run"));

/** Returns the nodes of the primary, the pages and the uploads. */
async function places(): Promise<(string | undefined)[]> {
  const pods = (await list<Pod>("pods -n shop")).filter((pod) => isPodReady(pod) && !pod.metadata.deletionTimestamp);
  return pods.filter((pod) => !isMember(pod) || isPrimary(pod)).map(({ spec }) => spec.nodeName);
}

async function exclude(nodes: readonly string[], value: "" | null): Promise<void> {
  const body = JSON.stringify({ metadata: { labels: { [EXCLUDED_FROM_LOAD_BALANCERS]: value } } });
  await must(await kubectlPath(), ["--kubeconfig", KUBECONFIG, "patch", "node", ...nodes, "-p", body]);
}

/** Applies the database, and with the settings of the volume `uploads` also the site. */
function apply(uploads?: object): Promise<string> {
  const script = 'cd /tmp; mkdir -p cgi-bin; echo "$$0" >cgi-bin/up; chmod +x cgi-bin/up; echo ok >index.html';
  const site = { image: BUSYBOX_IMAGE, command: ["sh", "-c", `${script}; exec httpd -f -p 8080`, CGI] };
  const page = { ...site, stop_grace_period: "1s", ports: [`${PORTS.page}:8080`] };
  const web = { ...page, ports: [`${PORTS.upload}:8080`], volumes: ["uploads:/up"] };
  const db = {
    image: "postgres:15",
    command: "postgres -c shared_buffers=16MB",
    environment: { POSTGRES_HOST_AUTH_METHOD: "trust" },
    ports: [`${PORTS.db}:5432`],
    volumes: ["data:/var/lib/postgresql/data"],
    "x-trireme": { standbys: 2 },
  };
  const file = { name: "shop", services: { db, ...(uploads && { page, web }) }, volumes: { data: {}, uploads } };
  writeFileSync(join(cwd, "compose.yaml"), JSON.stringify(file));
  return tri("apply");
}

async function request(port: number, path: string): Promise<string> {
  const options = { agent: false, signal: AbortSignal.timeout(PATIENCE_MS) };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(`http://${address}:${port}${path}`, options, resolve).on("error", reject);
  });
  return (await text(response)).trim();
}

function sql(statement: string): Promise<string> {
  const target = ["-h", address, "-p", String(PORTS.db), "-U", "postgres"];
  return must(globSync("/usr/lib/postgresql/*/bin/psql")[0]!, [...target, "-qAtc", statement], {
    timeoutMs: PATIENCE_MS,
  });
}

/** Expects that `work` fails no page and no upload, and loses nothing. A switchover may end a transaction. */
async function underVisits(work: () => Promise<unknown>): Promise<void> {
  const kinds = {
    page: async () => expect(await request(PORTS.page, "/")).toBe("ok"),
    upload: async (id: number) => expect(await request(PORTS.upload, `/cgi-bin/up?${id}`)).toBe("ok"),
    row: (id: number) => sql(`insert into rows values (${id})`),
  };
  const visits: Promise<{ kind: string; id: number; ms: number; error: string | undefined }>[] = [];
  const visit = async (kind: keyof typeof kinds, id: number) => {
    const began = Date.now();
    const error = await kinds[kind](id).then(() => undefined, String);
    return { kind, id, ms: Date.now() - began, error };
  };
  const timer = setInterval(() => {
    lastId += 1;
    visits.push(visit("page", lastId), visit("upload", lastId), ...(lastId % 4 === 0 ? [visit("row", lastId)] : []));
  }, VISIT_EVERY_MS);
  await work().finally(() => sleep(3000).then(() => clearInterval(timer)));
  const byKind = Map.groupBy(await Promise.all(visits), ({ kind }) => kind);
  const failed = (kind: string) => byKind.get(kind)!.filter(({ error }) => error !== undefined);
  const acknowledged = (kind: string) => byKind.get(kind)!.flatMap(({ error, id }) => (error ? [] : String(id)));
  for (const [kind, all] of byKind)
    console.log(
      `${kind}: ${failed(kind).length} of ${all.length} failed, in at most ${Math.max(...all.map(({ ms }) => ms))} ms`,
    );
  expect([...failed("page"), ...failed("upload")]).toEqual([]);
  expect(failed("row").filter(({ error }) => /refused/.test(error!))).toEqual([]);
  expect((await request(PORTS.upload, "/cgi-bin/up")).split("\n")).toEqual(
    expect.arrayContaining(acknowledged("upload")),
  );
  expect((await sql("select id from rows")).split("\n")).toEqual(expect.arrayContaining(acknowledged("row")));
}

beforeAll(async () => {
  await tri("up --small --servers 3");
  await tri(`image load ${await buildPostgresImages()}`);
  await apply();
  home = (await places())[0]!;
  const others = MACHINES.filter((name) => name !== home).join(" ");
  await tri(`node cordon ${others}`);
  await apply({ "x-trireme": { max_loss: "2m" } });
  await tri(`node uncordon ${others}`);
  // The only candidate takes the address, and keeps it.
  await exclude(others.split(" "), "");
  address = internalIpv4((await list<Node>("nodes"))[0]!)!.replace(/\d+$/, "100");
  await tri(`cluster set network.virtual-ip=${address}`);
  await within(WAIT_MS, "the address has its holder", async () => expect(await holder()).toBe(home));
  await exclude(others.split(" "), null);
  await isWhole();
  await sql("create table rows (id integer)");
}, TIMEOUT.timeout);

afterAll(async () => {
  await tri("down --purge");
  rmSync(cwd, { recursive: true });
}, TIMEOUT.timeout);

it("hands over the address, the primary, a replica and the uploads in a shutdown", TIMEOUT, async () => {
  expect([await holder(), ...(await places())]).toEqual([home, home, home, home]);
  await underVisits(() => tri(`local shutdown ${home}`));
  const elsewhere = expect.stringMatching(`^(?!${home})server`);
  expect([await holder(), ...(await places())]).toEqual([elsewhere, elsewhere, elsewhere, elsewhere]);
});

it("refuses to reboot until the machine is back, and has its standby again", TIMEOUT, async () => {
  await expect(tri("cluster reboot")).rejects.toThrow(/lacks a standby[^]*no machine was changed/);
  await tri(`local start ${home}`);
  await isWhole();
});

it("reboots all machines in turn", TIMEOUT, async () => {
  const members = async () => (await list<Pod>("pods -n shop")).filter(isMember).map(({ metadata }) => metadata.uid);
  const before = await members();
  await underVisits(async () => expect(await tri("cluster reboot")).toContain(`rebooted ${MACHINES.join(", ")};`));
  expect((await members()).filter((uid) => before.includes(uid))).toEqual([]);
});

it("ends a drain whose machine is uncordoned, and says so", TIMEOUT, async () => {
  const machine = (await list<Pod>("pods -n shop -l app.kubernetes.io/name=web")).find(isPodReady)!.spec.nodeName!;
  await underVisits(async () => {
    const drained = tri(`node drain ${machine}`).catch(String);
    await within(WAIT_MS, "the hand-over begins", async () => {
      expect((await list<Node>("nodes")).some(isHandingOver)).toBe(true);
    });
    await tri(`node uncordon ${machine}`);
    expect(await drained).toContain(`node ${machine} was uncordoned`);
    await isWhole();
  });
});

it("asks before a reboot that stops a service", TIMEOUT, async () => {
  await apply({});
  await expect(tri("cluster reboot")).rejects.toThrow(/The reboot of server\d stops web of shop until it is back/);
});
