import { hash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync, utimesSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { ManualClock } from "@trireme/base";
import { REPOSITORIES_PATH } from "@trireme/contracts";
import { UNTIL_HEADER, WRITER_HEADER } from "@trireme/machine";
import { afterAll, beforeEach, expect, it, vi } from "vitest";
import { startHolder } from "../../../testing/holder.ts";

const root = mkdtempSync(join(tmpdir(), "trireme-held-"));
const clock = new ManualClock();
const { holder, state, target, stop } = await startHolder("holder", root, clock);
afterAll(() => stop().finally(() => rmSync(root, { recursive: true })));

const OWNER = { claim: "shop/db", project: "uid", since: 0, granted: undefined };
const ID = hash("sha256", "good");
const FILES = [...["keys", "data", "index", "snapshots"].map((type) => `${type}/${ID}`), "config"];

function begin(method: string, file: string, bytes: number, writer: string) {
  const headers = { [WRITER_HEADER]: writer, "content-length": bytes };
  return request({ ...target, method, headers, agent: false, path: `${REPOSITORIES_PATH}shop/db/uid/${file}` });
}

/** Returns the body of a successful GET, and otherwise the status. */
async function send(method: string, file: string, body = "", writer = "second"): Promise<string | number | undefined> {
  const [response] = (await once(begin(method, file, body.length, writer).end(body), "response")) as [IncomingMessage];
  const content = await text(response);
  return method === "GET" && response.statusCode === 200 ? content : response.statusCode;
}

beforeEach(async () => {
  rmSync(join(root, "shop"), { recursive: true, force: true });
  Object.assign(state, { caller: [OWNER], room: Infinity });
  clock.advance(3600_000);
  await send("POST", "writer", "", "first");
  for (const file of FILES) expect(await send("POST", file, "good", "first")).toBe(200);
  await send("POST", "writer");
});

it("a node cannot delete or rewrite its backups", async () => {
  expect(await send("DELETE", "")).toBe(403);
  for (const file of FILES) {
    expect(await send("POST", file, "good"), file).toBe(403);
    expect(await send("POST", file, "evil"), file).toBe(file === "config" ? 403 : 400);
    for (const path of [file, `locks/../${file}`, `${file}/locks/..`, `locks/..%2f${file}`]) {
      expect(await send("DELETE", path), path).toBe(403);
    }
    expect(await send("GET", file), file).toBe("good");
  }
  expect(await send("POST", `keys/${hash("sha256", "evil")}`, "evil")).toBe(403);
});

it("a node reads only the repositories of its volumes, and a grant permits no write", async () => {
  expect(await send("GET", "../uid/config")).toBe(403);
  state.caller = [
    { ...OWNER, claim: "shop/other" },
    { ...OWNER, project: "next" },
  ];
  for (const file of [...FILES, "arrivals", "data/"]) expect(await send("GET", file)).toBe(403);
  state.caller = [{ ...OWNER, project: "next", granted: "shop/db" }];
  expect(await send("GET", "config")).toBe("good");
  expect(await send("POST", "writer")).toBe(403);
});

it("an interrupted upload leaves no file", async () => {
  const file = `index/${hash("sha256", "whole")}`;
  const upload = begin("POST", file, 5, "second").on("error", () => {});
  upload.write("who");
  await vi.waitFor(() => expect(readdirSync(join(root, ".uploads"))).toHaveLength(1), 10_000);
  expect(await send("GET", file)).toBe(404);
  upload.destroy();
  await vi.waitFor(() => expect(readdirSync(join(root, ".uploads"))).toEqual([]), 10_000);
  expect(await send("POST", file, "whole")).toBe(200);
});

it("a short disk refuses uploads, but not reads or a prune", async () => {
  state.room = 0;
  expect(await send("POST", `data/${hash("sha256", "more")}`, "more")).toBe(503);
  expect(await send("GET", `data/${ID}`)).toBe("good");
  await send("DELETE", "writer");
  state.caller = "server";
  await send("POST", "writer");
  expect(await send("POST", `locks/${ID}`, "good")).toBe(200);
  expect(await send("DELETE", `data/${ID}`)).toBe(200);
  expect(await send("GET", `data/${ID}`)).toBe(404);
});

it("a silent server loses its lock, and can delete nothing afterwards", async () => {
  state.caller = "server";
  expect(await send("POST", "writer", "", "prune")).toBe(409);
  clock.advance(3600_000);
  await send("POST", "writer", "", "prune");
  expect(await send("POST", `locks/${ID}`, "good", "prune")).toBe(200);
  state.caller = [OWNER];
  expect(await send("POST", "writer")).toBe(409);
  clock.advance(30_000);
  expect(await send("POST", "writer")).toBe(200);
  expect(existsSync(join(root, "shop/db/uid/locks", ID))).toBe(false);
  state.caller = "server";
  expect(await send("DELETE", `data/${ID}`, "", "prune")).toBe(409);
});

it("lists the repositories of a claim for its node, and all of them with their last use for a server", async () => {
  expect(await send("POST", "used")).toBe(403);
  state.caller = "server";
  expect(await send("POST", "used")).toBe(200);
  const all = [{ path: "shop/db/uid", usedAt: clock.now() }];
  expect([await holder.repositories(""), await holder.repositories("shop/other")]).toEqual([all, []]);
  for (const field of ["claim", "granted", "sibling"]) {
    state.caller = [{ ...OWNER, claim: "shop/other", [field]: "shop/db" }];
    expect(await holder.repositories("shop/db")).toEqual(all);
    await expect(holder.repositories("")).rejects.toMatchObject({ code: "Forbidden" });
  }
  state.caller = "server";
  expect([await send("DELETE", ""), await holder.repositories("")]).toEqual([200, []]);
});

it("reports when snapshots arrived, and hides the indexes that arrived after a time", async () => {
  for (const type of ["snapshots", "index"]) utimesSync(join(root, "shop/db/uid", type, ID), 5, 5);
  expect(await send("GET", "arrivals")).toBe(JSON.stringify({ [ID]: 5000 }));
  const indexes = async (until: number): Promise<unknown> => {
    const sent = begin("GET", "index/", 0, "").setHeader(UNTIL_HEADER, until).end();
    return JSON.parse(await text(((await once(sent, "response")) as [IncomingMessage])[0]));
  };
  expect([await indexes(4999), await indexes(5000)]).toEqual([[], [ID]]);
});

it("lets a node withdraw the snapshot that it has just written", async () => {
  const file = `snapshots/${hash("sha256", "new")}`;
  expect([await send("POST", ""), await send("POST", file, "new")]).toEqual([200, 200]);
  expect([await send("DELETE", file), await send("GET", file)]).toEqual([200, 404]);
});

it("gives the reserve of the disk only to a prune, whose index counts for all snapshots", async () => {
  const post = (type: string, body: string) => send("POST", `${type}/${hash("sha256", body)}`, body);
  state.room = 256 * 2 ** 20 + 1;
  expect([await post("data", "a"), await post("data", "b"), await post("data", "cc")]).toEqual([200, 200, 503]);
  await send("DELETE", "writer");
  Object.assign(state, { caller: "server", room: 1 });
  await send("POST", "writer");
  expect([await post("data", "d"), await post("data", "ee"), await post("index", "ff")]).toEqual([200, 503, 200]);
  expect(statSync(join(root, "shop/db/uid/index", hash("sha256", "ff"))).mtimeMs).toBe(0);
});
