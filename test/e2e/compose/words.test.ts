/**
 * Goal: a user of docker compose meets no kind of Kubernetes, and a worker with `restart: on-failure` is a service like
 * any other. Method: types the everyday commands, reads all that they print, and counts runs in a folder.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { CLUSTER, ROOT, ensureCluster, leaveNamespace } from "../cluster.ts";
import { KINDS } from "../page.ts";
import { eventually, run } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-words-"));
const WAIT = "trap exit TERM; sleep 9999 & wait";
const names: string[] = [];

function service(script: string, keys: object = {}): object {
  return { image: BUSYBOX_IMAGE, command: ["sh", "-c", script], volumes: ["./notes:/notes"], ...keys };
}

function project(name: string) {
  const cwd = join(HOME, name);
  names.push(name);
  mkdirSync(join(cwd, "notes"), { recursive: true });
  const env = { TRIREME_CLUSTER: CLUSTER, PATH: `${ROOT}:${process.env["PATH"]}` };
  return {
    write: (services: object, rest: object = {}) =>
      writeFileSync(join(cwd, "compose.yaml"), JSON.stringify({ services, ...rest })),
    /** Returns both streams of a command line. They must name no kind. */
    async type(line: string, expected = 0): Promise<string> {
      const { code, stdout } = await run("sh", ["-ec", `exec </dev/null 2>&1; ${line}`], {
        cwd,
        env,
        timeoutMs: 300_000,
      });
      expect(stdout, line).not.toMatch(KINDS);
      expect(code, `${line}\n${stdout}`).toBe(expected);
      return stdout;
    },
    read: (file: string) => readFileSync(join(cwd, "notes", file), "utf8"),
  };
}

beforeAll(() => ensureCluster().then(() => {}));
afterAll(async () => {
  for (const name of names) await leaveNamespace(name);
  rmSync(HOME, { recursive: true });
});

describe.concurrent("a compose project", { timeout: 600_000 }, () => {
  it("restarts and scales a worker with on-failure, and its log has each crash", async () => {
    const { read, type, write } = project("words-worker");
    const script = "echo started; until [ -e /code ]; do sleep 0.2; done; echo exit $$(cat /code); exit $$(cat /code)";
    write({
      worker: service(`trap exit TERM; ${script}`, { restart: "on-failure" }),
      limited: service(`echo >>/notes/limited; [ -e /notes/fail ] && exit 3; ${script}`, { restart: "on-failure:2" }),
    });
    const exit = (name: string, code: number) => type(`tri exec ${name} sh -c 'echo ${code} >/c; mv /c /code'`);
    const logIs = (lines: string[]) =>
      eventually(`the log is ${lines.join()}`, async () =>
        expect(await type("tri logs --no-log-prefix worker")).toBe(`${lines.join("\n")}\n`),
      );
    await type("tri apply");
    expect(await type("tri restart worker")).toContain("worker: restarted");
    await exit("worker", 1);
    await logIs(["started", "exit 1", "started"]);
    await exit("worker", 2);
    await logIs(["started", "exit 1", "started", "exit 2", "started"]);
    expect(await type("tri logs --no-log-prefix --tail 2 worker")).toBe("exit 2\nstarted\n");
    expect(
      await type(
        "tri logs -f --since 1h --no-log-prefix worker >log & until grep -qs 2 log; do sleep 1; done; kill $!; cat log",
      ),
    ).toMatch(/^started\nexit 1\nstarted\nexit 2\n/);
    await exit("worker", 0);
    await eventually("it has completed", async () => expect(await type("tri ps worker")).toMatch(/Completed +2 /));
    await type("tri stop worker; tri start worker; tri scale worker=2");
    await eventually("two pods run", async () =>
      expect((await type("tri ps worker")).match(/Running/g)).toHaveLength(2),
    );

    await type("touch notes/fail");
    await exit("limited", 3);
    await eventually("it has ended", async () => expect(await type("tri why limited")).toContain("is not restarted"));
    expect(read("limited")).toBe("\n\n\n");
    const [fix] = /tri start .*/.exec(await type("tri why limited"))!;
    await type(`rm notes/fail; cd /; ${fix}`);
  });

  it("keeps the tasks that 0.5.0 has made of on-failure, and never runs two workers", async () => {
    const { read, type, write } = project("words-earlier");
    const work = (version: number) =>
      `echo start ${version} >>/notes/work; trap 'sleep 2; echo end ${version} >>/notes/work; exit' TERM; sleep 9999 & wait`;
    const file = (version: number, keys: object = {}) => ({
      worker: service(work(version), { restart: "on-failure", ...keys }),
      seed: service("echo >>/notes/seed", { restart: "on-failure", ...keys }),
    });
    write(file(1, { "x-trireme": { kind: "Job" } }));
    await type("tri apply");
    write(file(1));
    expect(await type("tri plan")).toContain("No changes.");
    await type("tri apply");
    write({ ...file(1), worker: file(2, { deploy: { update_config: { order: "start-first" } } }).worker });
    await type("tri apply; tri rollback");
    await eventually("the old worker runs", async () =>
      expect(read("work")).toBe("start 1\nend 1\nstart 2\nend 2\nstart 1\n"),
    );
    expect(read("seed")).toBe("\n");
  });

  it("is described in the words of its file", async () => {
    const { type, write } = project("words-file");
    const after = { depends_on: { migrate: { condition: "service_completed_successfully" } } };
    const file = (web: object) => ({
      web: service(`httpd -p 80; ${WAIT}`, { ...after, expose: [80], volumes: [], ...web }),
      db: service(WAIT, { volumes: ["data:/data"] }),
      migrate: service("true", { volumes: [] }),
    });
    const rest = { volumes: { data: {}, uploads: {} } };
    write(file({}), rest);
    await type("tri apply");
    write(file({ volumes: ["uploads:/uploads"] }), rest);
    expect(await type("tri plan")).toContain("web: order start-first -> stop-first");
    write(file({ environment: ["A=1"] }), rest);
    await type("tri apply");
    expect(await type("tri undo --yes")).toContain("words-file returns to revision 1");
    const lastCommand = async () => (await type("tri history")).trim().split("\n").at(-1)!.split(" ")[0]!;
    expect(await type(`tri history ${await lastCommand()}`)).toContain("web: changed\n  environment A");
    await type("tri scale web=2");
    const scaled = await lastCommand();
    await type("tri scale web=3");
    expect(await type(`tri undo ${scaled} --yes`, 1)).toContain("web has changed since, in replicas");
    for (const line of [
      "ps -a",
      "top",
      "why",
      "why volume/data",
      "events",
      "history",
      "rollback --history",
      "volume ls",
    ])
      await type(`tri ${line} -p words-file`);
    for (const line of [
      "restart migrate",
      "scale migrate=2",
      "exec migrate true",
      "logs typo",
      "backup restore none -y",
    ])
      await type(`tri ${line}`, 1);
    await type("tri stop db");
    await type("tri exec db true", 1);
    expect(await type("tri undo --yes")).toContain("revert db\n  is stopped, and starts\n");

    write(file({ healthcheck: { test: "false", interval: "1s" } }), rest);
    await type("tri apply --no-rollback --timeout 15s", 1);
    expect(await type("tri why web")).toMatch(/^web has .*healthcheck/ms);
    await type("tri down -f . --volumes");
    expect(await type("tri undo --dry-run -p words-file")).toContain("restore volume data\n");
  });
});
