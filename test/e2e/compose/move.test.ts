/** Goal: a running project moves from Docker Compose and back with all its data. Method: a private Docker engine. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Docker, startDocker } from "../../containers/docker.ts";
import { composePath } from "../../containers/engine.ts";
import { CLUSTER, ROOT, ensureCluster, leaveNamespace } from "../cluster.ts";
import { eventually, must, within } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-move-"));
const PLACES = "/named/rows /anonymous/rows /data/rows /state.db";
const PORT = 18_493;
/** Stands in for the SSH client, which Docker runs to reach the socket of another machine. */
const SSH = '#!/bin/sh\nDOCKER_HOST="$ENGINE" exec docker system dial-stdio\n';
const RESTART_POLICY = "docker inspect --format {{.HostConfig.RestartPolicy.Name}} $(docker compose ps --all --quiet)";
const FILES = `dd if=/dev/urandom of=large bs=1M count=50; ln large twin; ln -s large link; mkdir a
  for i in $(seq 500); do echo 0 >a/$i; done; touch -d @5 a/*; chown -R 12:34 a`;
/** Creates and deletes files, renames their folder, and rewrites files with the same size and mtime. */
const WRITER = `cd /named; while sleep 0.3; do i=$((i + 1)); echo $i >new-$i; rm -f new-$((i - 3))
  echo 1 >a/$i; touch -d @5 a/$i; mv a b; mv b a; done`;
/** A server whose stop lasts until a file appears. A move cannot pass that step before the test has seen it. */
const STOPS_ON_REQUEST =
  "httpd -p 8080 -h /named; trap 'until [ -e /data/stop ]; do sleep 0.1; done; exit' TERM; sleep 9999 & wait";
const DESCRIBE = `cd /named; { find . -exec stat -c "%N %f %u %g %Y %h" {} +; find . -type f -exec md5sum {} +; } | sort`;
let docker: Docker;

function shellIn(folder: string) {
  const cwd = join(HOME, folder);
  mkdirSync(cwd, { recursive: true });
  return (script: string): Promise<string> => {
    const PATH = `${HOME}:${ROOT}:${process.env["PATH"]}`;
    const env = {
      ...docker.env,
      ENGINE: docker.env["DOCKER_HOST"]!,
      DOCKER_CONFIG: HOME,
      TRIREME_CLUSTER: CLUSTER,
      // Only this option lets a project move into a local cluster.
      INTO: `--cluster=${CLUSTER}`,
      PATH,
    };
    return must("sh", ["-ec", `exec </dev/null; ${script}`], { cwd, env, timeoutMs: 300_000 });
  };
}

/** Starts a project under Docker. The variable FIRST, which is `first` under Docker, precedes the server. */
async function startSite(name: string, port: number, first = "") {
  const sh = shellIn(name);
  const app = {
    image: "only-in-docker",
    command: ["sh", "-c", "${FIRST:-:}; httpd -p 8080 -h /named; trap exit TERM; sleep 9999 & wait"],
    restart: "always",
    ...(first !== "" && { stop_grace_period: "2m" }),
    ports: [`${port}:8080`],
    volumes: ["named:/named", "/anonymous", "./data:/data", "./state.db:/state.db"],
  };
  writeFileSync(join(HOME, name, "compose.yaml"), JSON.stringify({ services: { app }, volumes: { named: {} } }));
  await sh(`mkdir data; : >state.db; FIRST="${first}" docker compose up -d`);
  return sh;
}

const append = (program: string, row: string): string =>
  `${program} exec -T app sh -c 'echo ${row} | tee -a ${PLACES}'`;
const read = (program: string): string => `${program} exec -T app cat ${PLACES}`;
const everywhere = (...rows: string[]): string => `${rows.join("\n")}\n`.repeat(4);

beforeAll(async () => {
  await ensureCluster();
  docker = await startDocker();
  mkdirSync(join(HOME, "cli-plugins"));
  symlinkSync(await composePath(), join(HOME, "cli-plugins/docker-compose"));
  writeFileSync(join(HOME, "ssh"), SSH, { mode: 0o755 });
  await shellIn("image/bin")(`cp /bin/busybox .; ./busybox --list | grep -vx busybox | xargs -n1 ln -s busybox
    tar -c -C .. . | docker import -c 'ENV PATH=/bin' - only-in-docker`);
}, 400_000);
afterAll(async () => {
  await docker[Symbol.asyncDispose]();
  for (const name of ["here", "far", "named", "pod", "closed", "broken", "late", "busy"])
    await leaveNamespace(`move-${name}`);
  rmSync(HOME, { recursive: true });
});

describe.concurrent("a project under Docker Compose", { timeout: 600_000 }, () => {
  it("moves in on its own machine with its port, and out to new containers", async () => {
    const sh = await startSite("move-here", PORT);
    const serves = (rows: string) =>
      eventually("the port serves", async () => expect(await sh(`curl -sSm5 127.0.0.1:${PORT}/rows`)).toBe(rows));
    await expect(sh("tri apply --yes")).rejects.toThrow("tri server --with-node --install");
    await expect(sh("tri apply $INTO")).rejects.toThrow(
      new RegExp(`while the site runs[^]*the port ${PORT} closes[^]*confirm with --yes`),
    );
    await sh(`${append("docker compose", "old")}; docker compose exec -T app sh -c 'mkdir /uploads; : >/uploads/a'`);
    await serves("old\n");
    for (const command of ["tri plan", "! tri apply"])
      expect(await sh(`${command} $INTO 2>&1`)).toContain("outside of volumes, which do not move: /uploads\n");
    const output = await sh("tri apply $INTO --yes 2>&1");
    expect(output).toMatch(/before the stop[^]*s of downtime/);
    expect(output).not.toContain("memory");
    expect(await sh(RESTART_POLICY)).toBe("unless-stopped\n");
    await sh(`${append("tri", "new")}; tri apply --yes`);
    await serves("old\nnew\n");
    await sh("docker compose down --volumes; tri volume export --all --yes");
    expect(await sh("docker compose up -d 2>&1")).not.toMatch(/warn/i);
    expect(await sh(read("docker compose"))).toBe(everywhere("old", "new"));
    await expect(sh("tri apply $INTO --yes")).rejects.toThrow("either may be newer");
    await sh("docker compose stop; tri apply --no-import");
    expect(await sh(read("tri"))).toBe(everywhere("old", "new"));
  });

  it("is copied while it writes, also after a killed attempt, and arrives as it has stopped", async () => {
    const sh = await startSite("move-busy", PORT + 7);
    const started = "docker inspect --format {{.State.StartedAt}} $(docker compose ps --quiet)";
    const before = await sh(started);
    await sh(`docker compose exec -T app sh -ec 'cd /named; ${FILES}'; docker compose exec -d app sh -c '${WRITER}'
      sleep 3; setsid tri apply $INTO --yes >output 2>&1 & command=$!
      until tri get pods -n move-busy -o name | grep -q tri-import-named; do sleep 0.2; done; kill -KILL -$command`);
    expect(await sh(started)).toBe(before);
    const output = await sh("tri apply $INTO --yes 2>&1");
    expect(output).toMatch(/named: received [\d.]+ Mi?B[^]*stopping[^]*named: copied [\d.]+ (?:Ki|k)?B of changes/);
    const original = await sh(`docker run --rm -v move-busy_named:/named only-in-docker sh -c '${DESCRIBE}'`);
    expect(original).toContain("./new-");
    expect(await sh(`tri exec -T app sh -c '${DESCRIBE}'`)).toBe(original);
  });

  it("returns to Docker when its terminal is closed", async () => {
    const sh = await startSite("move-closed", PORT + 4);
    // The release never succeeds. `script` provides the terminal, which ends with it.
    await sh(`FIRST='sleep 9999' script -qfc 'tri apply $INTO --yes' output >/dev/null & terminal=$!
      until grep -qs 'volume named: copied' output; do sleep 0.2; done; kill -KILL $terminal`);
    await within(120_000, "the old site runs again", async () => {
      expect(await sh(RESTART_POLICY)).toBe("always\n");
      expect(await sh("docker compose ps --quiet")).not.toBe("");
    });
    expect(await sh("tri get deployments,statefulsets -n move-closed -o name")).toBe("");
  });

  it("returns to Docker if its site fails on the cluster, and lets no second move begin", async () => {
    const sh = await startSite("move-broken", PORT + 5);
    await sh(`mkdir data/cgi-bin; printf '#!/bin/sh\\necho Status: 500; echo' >data/cgi-bin/index.cgi
      chmod +x data/cgi-bin/index.cgi`);
    const move = () => sh("! FIRST='exec httpd -f -p 8080 -h /data' tri apply $INTO --yes 2>&1");
    const first = move();
    await within(120_000, "the downtime", async () => expect(await sh("docker compose ps --quiet")).toBe(""));
    expect(await move()).toContain("another command is moving");
    const output = await first;
    expect(output).toMatch(/the Docker containers run again[^]*HTTP 500/);
    expect(output).not.toContain("stays in place");
  });

  it("is moved by a second command while the first is suspended, which then leaves it alone", async () => {
    const sh = await startSite("move-late", PORT + 6, STOPS_ON_REQUEST);
    await sh(append("docker compose", "old"));
    await sh(`setsid sh -c 'echo $$ >pid; tri apply $INTO --yes; echo "exit code $?"' >first 2>&1 &
      until tri get pvc -n move-late -o yaml | grep -q 'trireme.dev/move: copying'; do sleep 0.2; done
      kill -STOP -$(cat pid); touch data/stop`);
    try {
      await sh(`docker compose stop; tri apply $INTO --yes; ${append("tri", "new")}`);
    } finally {
      await sh("kill -CONT -$(cat pid)");
    }
    await within(120_000, "the end of the first command", () => sh("grep -q 'exit code' first"));
    expect(await sh("cat first")).toContain("another command has taken over");
    expect(await sh("docker compose ps --quiet")).toBe("");
    await sh("tri apply");
    expect(await sh(read("tri"))).toBe(everywhere("old", "new"));
  });

  it("moves data that is named after its host only with that name", async () => {
    const sh = await startSite("move-named", PORT + 2);
    await sh("docker compose exec -T app sh -c 'mkdir -p /named/queue@$(hostname) /data/mnesia/queue@$(hostname)'");
    expect(await sh("! tri apply $INTO --yes 2>&1; rm -r data/mnesia")).toContain("/data/mnesia/queue@");
    const output = await sh("! tri apply $INTO --yes 2>&1");
    expect(output).toContain("no container was stopped");
    const key = /hostname: "\w+"/.exec(output)![0];
    await sh(`echo 'services: { app: { ${key} } }' >compose.override.yaml; tri apply $INTO --yes`);
    await sh("tri exec -T app sh -c 'test -d /named/queue@$(hostname)'");
  });

  it("moves data that is named after its pod out only with that name", async () => {
    const sh = await startSite("move-pod", PORT + 3);
    await sh(`echo 'services: { app: { x-trireme: { kind: StatefulSet } } }' >compose.override.yaml
      tri apply $INTO --yes; tri exec -T app sh -c 'mkdir /named/queue@$(hostname)'`);
    const key = /hostname: "[\w-]+"/.exec(await sh("! tri volume export --all --yes --replace 2>&1"))![0];
    await sh(`echo 'services: { app: { ${key} } }' >compose.override.yaml; docker compose create
      tri volume export --all --yes --replace; docker compose up -d`);
    await sh("docker compose exec -T app sh -c 'test -d /named/queue@$(hostname)'");
  });

  it("returns after a failed move from another machine, is copied again, and moves out over the originals", async () => {
    const old = await startSite("move-far", PORT + 1);
    const laptop = (script: string) => shellIn("laptop/move-far")(`export DOCKER_HOST=ssh://root@old; ${script}`);
    await laptop("cp -r ../../move-far/. .");
    await old(`${append("docker compose", "first")}; chown 12:34 data/rows; chmod 640 data/rows; ln -s rows data/link`);
    await expect(laptop("FIRST='exit 1' tri apply $INTO --yes")).rejects.toThrow("the Docker containers run again");
    expect(await old(RESTART_POLICY)).toBe("always\n");
    await old(append("docker compose", "second"));
    await laptop(`tri apply $INTO --yes; ${append("tri", "new")}`);
    expect(await laptop(": >data/edit; ! tri apply 2>&1; rm data/edit")).toContain("./data has changed since it was");
    await expect(laptop("tri volume export --all --yes")).rejects.toThrow("--replace");
    expect(await laptop(read("tri"))).toBe(everywhere("first", "second", "new"));
    expect(await old("cat data/rows; : >data/stale")).toBe("first\nsecond\n");
    await laptop("tri volume export --all --yes --replace");
    expect(await old(`docker compose up -d; ${read("docker compose")}`)).toBe(everywhere("first", "second", "new"));
    expect(await old("ls -A data; stat -Lc '%u:%g %a' data/link")).toBe("link\nrows\n12:34 640\n");
  });
});
