/** Goal: services and one-off commands behave as under docker compose. Method: they record what happens in a folder. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/extensions";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { CLUSTER, ROOT, ensureCluster, kubectl, leaveNamespace } from "../cluster.ts";
import { eventually, must } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-like-docker-"));
const SERVE = "httpd -p 8080 -h /etc; trap exit TERM; sleep 9999 & wait";
const names: string[] = [];

function service(script: string, keys: object = {}): object {
  return { image: BUSYBOX_IMAGE, command: ["sh", "-c", script], volumes: ["./notes:/notes"], ...keys };
}

function project(name: string, services: object) {
  const cwd = join(HOME, name);
  names.push(name);
  mkdirSync(join(cwd, "notes"), { recursive: true });
  writeFileSync(join(cwd, "compose.yaml"), JSON.stringify({ services }));
  const env = { TRIREME_CLUSTER: CLUSTER, PATH: `${ROOT}:${process.env["PATH"]}` };
  return {
    sh: (script: string) => must("sh", ["-ec", `exec </dev/null; ${script}`], { cwd, env, timeoutMs: 300_000 }),
    /** The number of lines that `echo >>/notes/FILE` has written. */
    count: (file: string) => readFileSync(join(cwd, "notes", file)).length,
  };
}

beforeAll(() => ensureCluster().then(() => {}));
afterAll(async () => {
  for (const name of names) await leaveNamespace(name);
  rmSync(HOME, { recursive: true });
});

describe.concurrent("as under docker compose", { timeout: 400_000 }, () => {
  it("run takes the file as it is now, and leaves the deployed service alone", async () => {
    const { sh } = project("like-run", {
      db: service(SERVE),
      web: service(SERVE, { environment: { PASSWORD: "${WORD:-one}" }, depends_on: ["db"] }),
      tool: service("id -u; cat /mnt/.env", { profiles: ["tools"] }),
    });
    expect(await sh("tri run --rm web sh -c 'wget -qO /dev/null db:8080/hosts && echo $PASSWORD'")).toBe("one\n");
    await sh("tri apply; echo WORD=two >.env");
    const secrets = () => kubectl("get", "secrets", "-n", "like-run", "-o", "jsonpath={.items[*].data}");
    const before = await secrets();
    expect(await sh("tri run --rm web sh -c 'wget -qO /dev/null web:8080/hosts && echo $PASSWORD'")).toBe("two\n");
    await eventually("only the deployed Secrets are left", async () => expect(await secrets()).toBe(before));
    expect(await sh("tri run --rm -u 1000 -v .:/mnt tool")).toBe("1000\nWORD=two\n");
  });

  it("depends_on orders down and restart", async () => {
    const last = "trap 'sleep 3; wget -qO /dev/null db:8080/hosts && echo >>/notes/saved; exit' TERM";
    const { count, sh } = project("like-order", {
      db: service(SERVE),
      app: service(`echo >>/notes/starts; ${last}; sleep 9999 & wait`, {
        depends_on: { db: { condition: "service_started", restart: true } },
      }),
    });
    await sh("tri apply; tri down");
    expect(count("saved")).toBe(1);
    await sh("tri apply; tri restart db; tri rollout status app");
    expect(count("starts")).toBe(3);
    await sh("tri stop db; tri restart app; tri rollout status app");
    expect(count("starts")).toBe(4);
  });

  it("a container restarts only if its file says so, with an empty tmpfs", async () => {
    const fails = "until [ -e /notes/go ]; do sleep 1; done; exit 1";
    const healthcheck = { test: "test ! -e /notes/go", interval: "1s", retries: 1 };
    const { count, sh } = project("like-restart", {
      job: service(`echo >>/notes/job; ${fails}`),
      busy: service(`echo >>/notes/busy; ${SERVE}`, { healthcheck }),
      healed: service(`echo >>/notes/healed; ${SERVE}`, { healthcheck, "x-trireme": { restart_unhealthy: true } }),
      locked: service(`mkdir /lock/pid && echo >>/notes/locked; ${fails}`, { restart: "always", tmpfs: ["/lock"] }),
    });
    await sh("tri apply; touch notes/go");
    await eventually("the restarts", () => expect([count("locked") > 2, count("healed")]).toEqual([true, 2]));
    expect([count("job"), count("busy")]).toEqual([1, 1]);
    await sh("tri exec healed wget -qO /dev/null busy:8080/hosts");
    await sh("tri exec busy sh -c 'wget -O /dev/null busy:8080/hosts 2>&1 | grep -F $(hostname -i):8080'");
    await sh("rm notes/go; tri start job");
    expect(count("job")).toBe(2);
  });
});
