/** Goal: services and one-off commands behave as under docker compose. Method: they record what happens in a folder. */
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { CLUSTER, ROOT, ensureCluster, kubectl, leaveNamespace } from "../cluster.ts";
import { eventually, must } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-like-docker-"));
const SERVE = "httpd -p 8080 -h /etc; trap exit TERM; sleep 9999 & wait";
const names: string[] = [];

function service(script: string, keys: object = {}): object {
  return { image: BUSYBOX_IMAGE, command: ["sh", "-c", script], volumes: ["./notes:/notes"], ...keys };
}

function project(name: string, services: object, rest: object = {}) {
  const cwd = join(HOME, name);
  names.push(name);
  mkdirSync(join(cwd, "notes"), { recursive: true });
  writeFileSync(join(cwd, "compose.yaml"), JSON.stringify({ services, ...rest }));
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

  it("run and exec pass bytes unchanged, with separate streams and the exit code, and log none", async () => {
    const { sh } = project("like-binary", { db: service(SERVE) });
    await sh("head -c 3000000 /dev/urandom >notes/dump; tri apply");
    for (const how of ["run --rm", "exec", "exec -u 1000"]) {
      await sh(`tri ${how} db cat <notes/dump >copy; cmp copy notes/dump`);
      const script = String.raw`printf "row\r\nend"; echo warning >&2; exit 7`;
      expect(await sh(`tri ${how} db sh -c '${script}' 2>errors || echo " $?"; grep -x warning errors`)).toBe(
        "row\r\nend 7\nwarning\n",
      );
    }
    expect(await sh("script -qec 'tri run --rm db tty' /dev/null")).toContain("/dev/pts/0");
    expect(await sh("tri logs --since 20m")).not.toContain("row");
  });

  it("run keeps the end of the output for a slow reader, and removes its pod if the reader leaves", async () => {
    const { sh } = project("like-slow", { db: service(SERVE, { stop_grace_period: "1s" }) });
    // The command exits with all buffers full, and the reader starts after the runtime has stopped waiting for it.
    const writer = "(while head -c 4096 /dev/zero; do echo >>/notes/blocks; done) & sleep 20; : >/notes/done";
    const reader = "until [ -e notes/done ]; do sleep 1; done; sleep 12; wc -c";
    const bytes = Number(await sh(`{ tri run --rm db sh -c '${writer}'; echo $? >code; } | { ${reader}; }`));
    expect(bytes).toBeGreaterThanOrEqual(4096 * Number(await sh("wc -l <notes/blocks")));
    expect(await sh("cat code; tri run --rm db yes | head -1")).toBe("0\ny\n");
    await eventually("the pods are gone", async () => expect(await sh("tri ps -aq -n like-slow")).toBe(""));
  });

  it("up recreates only the named services, and -V keeps their old anonymous volumes aside", async () => {
    const { count, sh } = project("like-recreate", {
      db: service(`echo >>/notes/db; ${SERVE}`),
      app: service(`echo >>/notes/app; ${SERVE}`, { depends_on: ["db"], volumes: ["./notes:/notes", "/cache"] }),
    });
    await sh("tri apply; tri exec app touch /cache/old; tri apply --force-recreate app; tri apply");
    expect(await sh("tri exec app ls /cache")).toBe("old\n");
    for (const option of ["-V", "--reuse-volume app-cache", "--switch-volumes app"])
      await expect(sh(`tri apply ${option} --volumes app`)).rejects.toThrow("could delete the data");
    await sh("tri apply -V app; tri apply");
    expect(await sh("tri exec app ls /cache")).toBe("");
    expect([count("db"), count("app")]).toEqual([1, 3]);
    await sh("tri apply --reuse-volume app-cache");
    expect(await sh("tri exec app ls /cache")).toBe("old\n");
  });

  it("a service in the pods of another keeps its name, or the command names the way on", async () => {
    const script = (name: string) => `echo ${name} | tee /name; trap exit TERM; sleep 9999 & wait`;
    const { sh } = project("like-joined", {
      vpn: service(script("vpn")),
      my_app: service(script("app"), { network_mode: "service:vpn" }),
      updater: { image: "containrrr/watchtower", volumes: ["/var/run/docker.sock:/var/run/docker.sock"] },
    });
    const since = new Date().toISOString();
    await sh("tri apply my_app; tri cp my_app:/name copy");
    expect(await sh("cat copy; tri exec my_app cat /name; tri exec vpn cat /name")).toBe("app\napp\nvpn\n");
    for (const logs of ["tri logs --no-log-prefix", `tri logs --no-log-prefix --since ${since}`])
      expect(await sh(`${logs} my_app; ${logs} vpn`)).toBe("app\nvpn\n");
    expect(await sh("tri ps --services -n like-joined")).toBe("vpn\nmy-app\n");
    for (const line of ["stop my_app", "restart my_app", "scale my_app=2", "run my_app"])
      await expect(sh(`tri ${line}`)).rejects.toThrow("a container in the pods of vpn");
    for (const verb of ["apply", "logs", "run"]) await expect(sh(`tri ${verb} updater`)).rejects.toThrow("is left out");
    await sh("tri stop vpn my_app; tri start my_app; tri exec my_app true");
  });

  it("a stopped service keeps its log", async () => {
    const { sh } = project("like-logs", { web: service(`echo serving; ${SERVE}`) });
    await sh("tri apply; tri stop");
    expect(await sh("tri logs --no-log-prefix web")).toBe("serving\n");
  });

  it("start and scale also start dependencies, and restart only dependents", async () => {
    const script = (name: string) => `echo >>/notes/${name}; trap 'exit 1' USR1; ${SERVE}`;
    const { count, sh } = project("like-start", {
      db: service(script("db")),
      app: service(script("app"), {
        depends_on: { db: { condition: "service_started", restart: true } },
        "x-trireme": { writers: "many" },
      }),
    });
    const starts = (db: number, app: number) =>
      eventually("the starts", () => expect([count("db"), count("app")]).toEqual([db, app]));
    const crash = "tri exec db kill -USR1 1 || true; until tri ps db | grep -q Error; do sleep 1; done";
    await sh("tri apply; tri stop; tri restart app");
    await starts(1, 2);
    await sh("tri stop; tri restart db");
    await starts(2, 3);
    await sh(`tri rollout status db; ${crash}; tri start app`);
    await starts(3, 3);
    await sh("tri stop; tri scale app=2");
    await starts(4, 5);
    await expect(sh("tri scale app=0; tri start app")).rejects.toThrow("app has no replica to start");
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

describe.concurrent("as a container", { timeout: 400_000 }, () => {
  it("exec and run have the flags of compose", async () => {
    const { count, sh } = project("like-flags", { web: service(SERVE, { user: "1000", ports: ["18174:8080"] }) });
    await sh("tri apply; echo A=1 >vars");
    expect(
      await sh("tri exec -u root web id -u; tri exec -u 7:8 -w /etc web sh -c 'id -g; pwd; exit 3' || echo $?"),
    ).toBe("0\n8\n/etc\n3\n");
    expect(await sh("head -c 5000000 /dev/zero | tri exec -u 7 web cat | wc -c")).toBe("5000000\n");
    await expect(sh("tri exec -u 7 web absent")).rejects.toThrow("failed to start");
    await sh("tri exec -d -u 0 web sh -c 'echo >>/notes/detached; sleep 9999'");
    await eventually("the detached command", () => expect(count("detached")).toBe(1));
    const flags = "--env-from-file vars --cap-drop ALL --cap-add CHOWN -u 0";
    expect(await sh(`tri run --rm ${flags} web sh -c 'echo $A; grep CapEff /proc/self/status'`)).toMatch(
      /^1\nCapEff:\s0+1\n/,
    );
    await expect(sh("tri run -d --service-ports web")).rejects.toThrow("18174");
    await sh("tri run -d -p 18175:9000 web httpd -f -p 9000 -h /etc");
    await sh("tri stop; tri run -d --service-ports web");
    for (const url of ["http://127.0.0.1:18174/hostname", "http://127.0.0.1:18175/hostname"])
      await eventually(url, async () => expect(await (await fetch(url)).text()).toContain("web-run-"));
  });

  it("hooks have their own user, and host-gateway leads to the machine", async () => {
    const server = createServer((_, response) => response.end("machine\n")).listen(0, "0.0.0.0");
    await once(server, "listening");
    await using _ = server;
    const record = (file: string) => ["sh", "-c", `echo $$(id -u) $$A $$PWD >/dev/shm/${file}`];
    const web = service(SERVE, {
      user: "1500",
      hostname: "web.shop.test",
      extra_hosts: ["host.docker.internal:host-gateway"],
      post_start: [
        { command: record("a"), user: "root", environment: ["A=1"], working_dir: "/etc" },
        { command: record("b") },
      ],
    });
    const { sh } = project("like-hooks", { web });
    await sh("tri apply");
    expect(await sh("tri exec web sh -c 'cat /dev/shm/a /dev/shm/b; hostname'")).toBe(
      "0 1 /etc\n1500 /\nweb.shop.test\n",
    );
    const { port } = server.address() as AddressInfo;
    expect(await sh(`tri exec web wget -qO- host.docker.internal:${port}`)).toBe("machine\n");
  });

  it("only the machine and the project reach a port on 127.0.0.1", async () => {
    const own = project("like-private", { web: service(SERVE, { ports: ["18176:8080"] }), peer: service(SERVE) });
    const other = project("like-stranger", { web: service(SERVE) });
    await Promise.all([own.sh("tri apply"), other.sh("tri apply")]);
    const nodes = await kubectl(
      "get",
      "nodes",
      "-o",
      "jsonpath={.items[*].status.addresses[?(@.type=='InternalIP')].address}",
    );
    const urls = ["web.like-private:8080", ...nodes.split(" ").map((address) => `${address}:18176`)];
    const script = `for url in ${urls.join(" ")}; do timeout 3 wget -qO /dev/null $url/hosts && echo $url; done; true`;
    const reached = async () => (await other.sh(`tri exec web sh -c '${script}'`)).split("\n").filter(Boolean);
    await eventually("the public port", async () => expect(await reached()).toEqual(urls));
    const pod = await own.sh("tri exec web hostname");
    await own.sh(
      "sed -i s/18176/127.0.0.1:18176/ compose.yaml; tri apply; tri exec peer wget -qO /dev/null web:8080/hosts",
    );
    await eventually("the private port", async () => expect(await reached()).toEqual([]));
    // The balancer takes the nodes in turn.
    for (const _ of urls) {
      const response = await fetch("http://127.0.0.1:18176/hostname", { signal: AbortSignal.timeout(30_000) });
      expect(await response.text()).toBe(pod);
    }
  });

  it("bind mounts are current at once, and copies after a restart", async () => {
    const keys = { volumes: ["./cert:/cert:ro"], secrets: ["token"], environment: { A: "${A:-1}" } };
    const services = {
      here: service(SERVE, keys),
      copy: service(SERVE, { ...keys, "x-trireme": { copy_files: true } }),
    };
    const { sh } = project("like-files", services, { secrets: { token: { file: "token" } } });
    const seen = () => sh("for s in here copy; do tri exec $s cat /cert /run/secrets/token; done");
    await sh("printf 1 | tee cert token; tri apply; printf 2 | tee cert token");
    expect(await seen()).toBe("2111");
    await expect(sh("A=2 tri restart")).rejects.toThrow("environment A");
    await sh("sed -i s/2/3/ cert token; tri restart; tri rollout status here");
    expect(await seen()).toBe("3333");
  });

  it("Docker's names resolve", async () => {
    const { sh } = project("like-names", { a: service(SERVE), b: service(SERVE, { container_name: "box" }) });
    await sh("tri apply");
    const [host, ip] = (await sh("tri exec b sh -c 'hostname; hostname -i'")).split("\n");
    for (const name of ["b", host, "like-names-b-1", "box.like-names_default"])
      expect(await sh(`tri exec a nslookup -type=a ${name}. 127.0.0.11`)).toContain(`${ip}\n`);
    expect(await sh("tri exec b cat /etc/hosts")).toContain(`${ip}\tbox\n`);
  });

  it("a volume's name is the same volume in each project", async () => {
    const using = (name: string, key: string, external = false) =>
      project(
        name,
        { db: service(SERVE, { volumes: [`${key}:/data`] }) },
        { volumes: { [key]: { name: "like-store", external } } },
      );
    const first = using("like-old", "a");
    const second = using("like-reader", "b", true);
    const third = using("like-new", "c");
    await first.sh("tri apply; tri exec db touch /data/one");
    await second.sh("tri apply; tri exec db touch /data/two");
    await first.sh("tri down -v");
    await third.sh("tri apply");
    expect(await third.sh("tri exec db ls /data")).toBe("one\ntwo\n");
  });

  it("a service runs on its schedule", async () => {
    const keys = { restart: "always", stop_grace_period: "1s", "x-trireme": { schedule: "* * * * *" } };
    const { sh } = project("like-schedule", { job: service("echo ${WORD:-ran}; sleep 9999", keys) });
    expect(await sh("tri apply; tri ps")).toMatch(/Scheduled \(\* \* \* \* \*\), next run \S+ \d\d:\d\d UTC/);
    expect(await sh("tri run --rm job echo now")).toBe("now\n");
    await sh("until tri logs job | grep -w ran; do sleep 3; done");
    expect(await sh("echo WORD=corrected >.env; tri apply")).toMatch(/job: next run .* by then is stopped/);
    await sh("until tri logs job | grep -w corrected; do sleep 3; done");
    expect(await sh("tri stop; tri ps")).toContain("Stopped");
    expect(await sh("tri start; tri ps")).toContain("Scheduled");
    const plan = await sh("sed -i 's/[*] /5 /' compose.yaml; tri plan");
    expect(plan).toContain("job: schedule * * * * * -> 5 * * * *");
    expect(plan).toMatch(/^job: next run \S+ \d\d:05 UTC$/m);
    await sh("tri apply; tri down");
    expect(await kubectl("get", "cronjobs,jobs", "-n", "like-schedule", "-o", "name")).toBe("");
  });
});
