/**
 * Runs the kit as an unknown user, in a root that has a static shell, no Python, no loader, and junk in place of glibc.
 * test/e2e/operations/patroni.test.ts runs it with PostgreSQL.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { ARCHITECTURES } from "../images/image.ts";
import type { Architecture } from "../runtime/lock.ts";
import { buildKit } from "./build.ts";

const root = mkdtempSync(`${tmpdir()}/trireme-kit-`);
const KIT = "/.trireme/kit";
const MEMBER = ["NAME=db-1", "NAMESPACE=shop", "IP=10.0.0.1", "SCOPE=db-1a", "SEED=", "PASSWORD=secret"];

/** Returns the output of a command in the root, with its errors. */
function inside(command: readonly string[], variables: readonly string[] = []): string {
  const script = `mount -t proc proc proc; mount --rbind /dev dev; exec chroot --userspec=4321:4321 . /bin/env -i "$@"`;
  const member = [...MEMBER, ...variables].map((one) => `TRIREME_MEMBER_${one}`);
  const env = ["PATH=/bin", "PGDATA=/data/pg", "LD_LIBRARY_PATH=/lib", "PYTHONPATH=/lib", "PYTHONHOME=/lib", ...member];
  const args = ["--mount", "sh", "-ec", `exec 2>&1; ${script}`, "sh", ...env, ...command];
  return spawnSync("unshare", args, { cwd: root, encoding: "utf8" }).stdout;
}
const sh = (script: string, ...variables: string[]): string => inside(["sh", "-ec", script], variables);
const python = (code: string): string =>
  inside([
    `${KIT}/tini`,
    "-s",
    "--",
    `${KIT}/python`,
    "-c",
    `import sys; sys.path.append("${KIT}"); from types import SimpleNamespace as Fake\n${code}`,
  ]);

beforeAll(async () => {
  const { image } = await buildKit(ARCHITECTURES[process.arch] as Architecture);
  const script = `tar -x; mkdir -m 777 -p bin dev lib proc data .trireme/kit .trireme/run
    for name in sh env; do cp kit/busybox bin/$name; done
    for name in libc.so.6 libssl.so.3 libpq.so.5 libz.so.1 json.py; do echo junk >lib/$name; done
    printf '#!/bin/sh\\necho "the server: $*"' >bin/postgres; chmod 755 bin/postgres .trireme`;
  execFileSync("sh", ["-ec", script], { cwd: root, input: image.layers[0]!.read() });
  chmodSync(root, 0o755);
  expect(inside(image.config.entrypoint)).toBe("");
}, 300_000);

beforeEach(() => rmSync(`${root}/data/pg`, { recursive: true, force: true }));
afterAll(() => rmSync(root, { recursive: true }));

it("becomes Patroni in place of the server, and passes queries of settings on", () => {
  expect(sh(`${KIT}/enter.sh postgres -x`)).toBe(
    "error: standbys: option -x not recognized; write it as -c NAME=VALUE\n",
  );
  expect(sh(`${KIT}/enter.sh postgres -C port`)).toBe("the server: -C port\n");
});

it("loads only its own libraries", () => {
  const maps = python("import member, psycopg2, ssl; print(open('/proc/self/maps').read())");
  expect(maps).toContain(`${KIT}/lib/libpq.so.5`);
  expect(maps.match(/ \/\S+$/gm)!.filter((path) => !path.startsWith(` ${KIT}/`))).toEqual([]);
});

it("turns the arguments of postgres into parameters", () => {
  const words = ["-c", "Work_Mem=1MB", "--log-line-prefix=a=b c", "-N50", "-l", "-cport=1", "-p", "2"];
  const code = `import json, settings; print(json.dumps(settings.parse_arguments(${JSON.stringify(words)})))`;
  const expected = { work_mem: "1MB", log_line_prefix: "a=b c", max_connections: "50", ssl: "on", port: "2" };
  expect(JSON.parse(python(code))).toEqual(expected);
});

it("lets the entrypoint run initdb only on a seed that has never copied", () => {
  const enter = `${KIT}/enter.sh sh -c '[ -s $PGDATA/PG_VERSION ] || echo initdb'`;
  expect(sh(enter, "SEED=true")).toBe("initdb\n");
  expect(sh(enter)).toBe("");
  expect(sh(`rm $PGDATA/PG_VERSION; ${enter}`, "SEED=true")).toBe("");
});

it("does not mark the data of a standby that restarts", () => {
  expect(sh(`mkdir $PGDATA; echo 17 >$PGDATA/PG_VERSION; ${KIT}/enter.sh ls -A $PGDATA`)).toBe("PG_VERSION\n");
});

it("keeps discarded data out of use, and deletes it only for a primary that responds", () => {
  sh("mkdir -p $PGDATA/global; touch $PGDATA/global/pg_control");
  const output = python(`
import data
ignore = lambda *_: None
config = Fake(superuser={}, replication={}, write_pgpass=ignore, format_dsn=ignore)
postgresql = Fake(config=config, create_replica_methods=[], pg_control_exists=lambda: True, set_role=ignore,
    set_state=ignore, schedule_sanity_checks_after_pause=ignore, replica_method_options=ignore,
    cancellable=Fake(is_cancelled=False, call=lambda *_, env: 1))
print(data.Postgresql.data_directory_empty(postgresql))
data.Postgresql.remove_data_directory(postgresql)
print(data.Postgresql.data_directory_empty(postgresql))
print(data.Bootstrap(postgresql).create_replica(Fake(conn_url="x", conn_kwargs=lambda *_: {"host": "/nowhere"})))`);
  expect(output.match(/^(True|False|1)$/gm)).toEqual(["False", "True", "1"]);
  expect(readdirSync(`${root}/data/pg`)).toEqual([".incomplete", "global"]);
});

it("treats a rejected renewal as an outage, unless the lock is gone or names another member", () => {
  const output = python(`
import lock
for holder in ("db-1", "db-2", None):
    held = holder and Fake(metadata=Fake(annotations={"leader": holder}))
    try:
        print(lock.outage_unless_lost(Fake(_name="db-1", leader_path="lock", _kinds={"lock": held}), False))
    except lock.KubernetesError:
        print("outage")`);
  expect(output).toBe("outage\nFalse\nFalse\n");
});

it("keeps the superuser's password out of REST requests, which are not encrypted", () => {
  const output = python(`
import member
config = member.settings.patroni_settings(member.MEMBER, {})
sql, rest = config["postgresql"]["authentication"]["superuser"], config["restapi"]["authentication"]
print(sql["password"], rest["password"])`);
  expect(output).toMatch(/^secret [0-9a-f]{64}\n$/);
});

const STANDBYS = readFileSync(`${import.meta.dirname}/testing/standbys.py`, "utf8");
/** Returns the lines that a script prints about the standbys of that file. */
const elect = (script: string): string[] =>
  python(STANDBYS + script)
    .split("\n")
    .slice(0, -1);

/** Patroni's record of the voters, and the timeline and WAL position of each member that runs. */
type Election = [sync: object, running: Record<string, [number | null, number]>];

/** Returns who may take the lock in each of these, by Patroni's own code, once all have seen it expire. */
const winners = (...elections: Election[]): string[] =>
  elect(`
for store.sync, members in json.loads('${JSON.stringify(elections)}'):
    running.clear()
    for name, (timeline, position) in members.items():
        Standby(name, position, timeline).cycle()
    print(*(name for name in members if running[name].cycle()))`);

it("stops receiving before it compares, and counts no vote of a standby that still receives", () => {
  const found = elect(`
one, two = streaming(100, 100)
print(one.cycle(), one.source, two.source)
two.position = 200
print(one.cycle(), two.cycle(), two.source)`);
  expect(found).toEqual(["False None db-0", "False True None"]);
});

it("needs the vote of each of three standbys, and none if it is the only one that acknowledges", () => {
  const found = elect(`
store.sync = {"leader": "db-0", "sync_standby": "db-1,db-2,db-3", "quorum": "2"}
print(*(one.cycle() for one in streaming(100, 100, 100)))
store.sync = {"leader": "db-0", "sync_standby": "db-1", "quorum": "0"}
print(*(one.cycle() for one in streaming(100, 100, 100)[1::-1]))`);
  expect(found).toEqual(["False False True", "False True"]);
});

it("follows a primary that renews its lock again, and its vote ends with that", () => {
  const found = elect(`
one, two = streaming(100, 100)
two.cycle()
vote = two.status()
renew()
two.cycle(is_expired=False)
two.status = lambda: vote
print(two.source, one.cycle())`);
  expect(found).toEqual(["db-0 False"]);
});

it("keeps its vote through a restart and a failsafe check, until the lock changes", () => {
  const found = elect(`
one, two = streaming(100, 100)
two.cycle()
two = Standby("db-2", 100)
two.cycle(is_expired=False)
check = {"name": "db-0", "conn_url": "", "api_url": ""}
print(two.ha.update_failsafe(check), two.source, one.cycle())
two.ha._failsafe.update(check)
for holder in (None, "db-1"):
    if holder:
        renew(holder)
    two.cycle()
    print(two.source)
two.cycle(is_expired=False)
print(two.source)`);
  const refusal = "The lock was not renewed, and this standby has stopped receiving";
  expect(found).toEqual([`${refusal} None True`, "None", "None", "db-1"]);
});

it("counts a standby only with all the WAL on its disk", () => {
  const found = elect(`
one, two = streaming(100, 50)
two.is_replaying = True
print(two.cycle(), one.cycle())
two.position, two.is_replaying = 200, False
print(two.cycle(), one.cycle())
two.position = 50
print(one.cycle())`);
  expect(found).toEqual(["False False", "True False", "False"]);
});

it("promotes a requested candidate only with the votes, and another standby if that is ahead", () => {
  const found = elect(`
request_candidate("db-1")
for positions in ((100, 100), (100, 200)):
    one, two = streaming(*positions)
    print(one.cycle(), two.cycle(), one.cycle())`);
  expect(found).toEqual(["False False True", "False True False"]);
});

it("counts a standby with the kit of 0.5.0 once it has seen the lock expire and does not stream", () => {
  const found = elect(`
one, two = streaming(200, 100)
for state in ({}, {"cluster_unlocked": True, "replication_state": "streaming"}, {"cluster_unlocked": True}):
    two.status = lambda: {"timeline": 1, "xlog": {"replayed_location": 100}, **state}
    print(one.cycle())`);
  expect(found).toEqual(["False", "False", "True"]);
});

it("elects no former primary whose WAL is longer, but of an earlier timeline", () => {
  const sync = { leader: "db-1", sync_standby: "db-2", quorum: "0" };
  const found = winners(
    [sync, { "db-0": [1, 900], "db-2": [2, 500] }],
    [sync, { "db-0": [1, 900], "db-2": [null, 500] }],
    [
      { ...sync, sync_standby: "db-0,db-2", quorum: "1" },
      { "db-0": [1, 900], "db-2": [2, 500] },
    ],
  );
  expect(found).toEqual(["db-2", "db-2", "db-2"]);
});

it("needs the votes of a reopened election, unless its record names the member as the leader", () => {
  const sync = { leader: "none", sync_standby: "db-0,db-1,db-2", quorum: "1" };
  const found = winners(
    [{ ...sync, leader: "db-0" }, { "db-0": [1, 100] }],
    [sync, { "db-0": [1, 100] }],
    [sync, { "db-0": [1, 100], "db-1": [1, 200] }],
  );
  expect(found).toEqual(["db-0", "", "db-1"]);
});

it("needs votes for a former primary whose successor has failed before it has recorded its role", () => {
  const found = elect(`
renew("db-1")
former = Standby("db-0", 100)
print(former.cycle())
other = Standby("db-2", 200, timeline=2)
print(other.cycle(), former.cycle())
other.position, other.timeline = 100, 1
other.cycle()
print(former.cycle())`);
  expect(found).toEqual(["False", "True False", "True"]);
});

it("lets a primary that still runs take the lock again only if no other member has held it", () => {
  const found = elect(`
primary = Standby("db-0", 100)
primary.is_primary, primary.get_primary_timeline = lambda: True, lambda: 1
for holder in ("db-0", "db-1"):
    renew(holder)
    primary.is_expired = True
    primary.ha.load_cluster_from_dcs()
    print(primary.ha.is_healthiest_node())`);
  expect(found).toEqual(["True", "False"]);
});

it("replaces the files with a copy, which counts only once it has succeeded", () => {
  sh("mkdir -p $PGDATA/old");
  const output = python(`
import data
for code in (1, 0):
    def call(*_, env):
        (data.COPY / "new").mkdir(parents=True)
        return code
    print(data.Bootstrap(Fake(cancellable=Fake(call=call))).basebackup("", {}, {}), data.is_complete())`);
  expect(output).toBe("1 False\n0 True\n");
  expect(readdirSync(`${root}/data/pg`)).toEqual(["new"]);
});

it("probes the volume with a file that has no name", () => {
  sh("mkdir $PGDATA");
  const output = python(`
import disk
watchdog = disk.DiskWatchdog(None)
watchdog.ticks = 1
disk.threading.Thread(target=watchdog.write, daemon=True).start()
while watchdog.ticks and not watchdog.error:
    disk.time.sleep(0.01)
print(watchdog.error, disk.os.listdir(disk.PGDATA))`);
  expect(output).toBe("None []\n");
});

it("ends a running member after a ttl without a write, and kills the server before it releases the lock", () => {
  const output = python(`
import disk, subprocess
server = subprocess.Popen(["${KIT}/busybox", "sleep", "100"])
def release(_):
    print("released after", watchdog.ticks, "ticks and signal", -server.wait(30), flush=True)
    return True
def tick(_):
    postgresql.state = "running" if watchdog.ticks >= copy_ticks else "creating replica"
postgresql, copy_ticks = Fake(state="creating replica"), 39
watchdog = disk.DiskWatchdog(Fake(postgresql=postgresql, ha=Fake(is_leader=bool), dcs=Fake(delete_leader=release)))
disk.time = Fake(sleep=tick)
watchdog.watch()
print("still running")`);
  expect(output).toBe(
    "the volume completes no write, ending the member: its disk has stalled\nreleased after 40 ticks and signal 9\n",
  );
});

/** Python for a member whose recovery starts in segment 0x1FE, and a primary whose oldest segment is `oldest`. */
const WAL = `
import data, wal
control = {"Bytes per WAL segment": "16777216", wal.REDO: "1/FE000028", "Minimum recovery ending location": "0/0"}
wal.oldest_segment = lambda *_: oldest
`;

it("finds the WAL gone only if a segment that recovery needs is neither here nor on the primary", () => {
  sh("mkdir -p $PGDATA/pg_wal; cd $PGDATA/pg_wal; touch 0000000100000001000000FE 0000000200000001000000FF");
  const isGone = `${WAL}for oldest in (0x1F0, 0x200, 0x201): print(wal.is_gone_for_standby(control, {}))`;
  expect(python(isGone)).toBe("False\nFalse\nTrue\n");
  sh("echo 'START WAL LOCATION: 1/FD000028 (file 0000000100000001000000FD)' >$PGDATA/backup_label");
  expect(python(isGone)).toBe("False\nTrue\nTrue\n");
});

it("discards the data in place of a rewind only if the primary lacks the WAL since they diverged", () => {
  sh("mkdir $PGDATA");
  const output = python(`
from patroni.postgresql.rewind import Rewind
Rewind.pg_rewind = lambda *_: True
${WAL}
data.logging.disable()
for oldest in (0x1FE, 0x1FF):
    postgresql = Fake(controldata=lambda: control, configure_server_parameters=bool)
    print(Rewind.pg_rewind(Fake(_postgresql=postgresql), {}), data.is_complete())`);
  expect(output).toBe("True True\nFalse False\n");
});

it("reports the parameters of ALTER SYSTEM without their values", () => {
  sh(`mkdir $PGDATA; printf "# a = 1\\nwork_mem = '9MB'\\napp.key = 'secret'\\n" >$PGDATA/postgresql.auto.conf`);
  const output = python("import settings; print(settings.altered_parameters('k'))");
  expect(output).toMatch(/^\{'app\.key': '[0-9a-f]{8}', 'work_mem': '[0-9a-f]{8}'\}\n$/);
});
