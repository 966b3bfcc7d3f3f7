/** Databases of the machine's Debian packages. A pod runs each from the machine's /usr, so that no image is needed. */
import { globSync } from "node:fs";
import { applyText, getJson } from "../cluster.ts";
import { eventually, must } from "../process.ts";

/** Shell scripts. `$DATA` is the volume, and `$RUN` a folder of the machine for sockets. */
export interface Database {
  readonly serve: string;
  readonly ping: string;
  readonly fill: string;
  /** Writes for a few seconds, and fails if a request does. */
  readonly write: string;
  /** Prints a count of transactions if the invariant holds. */
  readonly check: string;
}

export const DATABASE_UID = 65_534;
const ACCOUNTS = 100_000;
const MARIADB = "mariadb --no-defaults -S $RUN/socket -N";
const REDIS = "redis-cli -e -s $RUN/socket";
const SQLITE = "sqlite3 -bail -cmd '.timeout 60000' $DATA/db";
/** Prints transactions that move one unit between two accounts. */
const TRANSFERS = `shuf -r -n 400 -i 1-${ACCOUNTS} | xargs printf 'begin; update accounts set balance = balance - 1 where id = %s;
  update accounts set balance = balance + 1 where id = %s; update total set n = n + 1; commit;\\n'`;
const TABLES = `create table accounts (id integer primary key, balance integer, filler text);
  create index balances on accounts (balance); create table total (n integer); insert into total values (0)`;
const BALANCED = `select n from total where (select sum(balance) = 0 and count(filler) = ${ACCOUNTS} from accounts)`;

export const DATABASES = {
  postgres: {
    serve: `[ -d $DATA/pg ] || initdb -N --no-locale -U postgres $DATA/pg
      exec postgres -D $DATA/pg -k $RUN -h '' -c jit=off -c max_wal_size=64MB -c min_wal_size=32MB`,
    ping: "pg_isready",
    fill: "pgbench -qi -s 5",
    write: `echo checkpoint | pgbench -n -f - -R 2 -T 3 &
      pgbench -n -c 2 -R 500 -T 3 | grep 'failed transactions: 0 '; wait $!`,
    check: `psql -Atc 'select count(*) from pgbench_history having sum(delta) = all (select sum(abalance) from pgbench_accounts
      union select sum(tbalance) from pgbench_tellers union select sum(bbalance) from pgbench_branches)'`,
  },
  mariadb: {
    serve: `exec mariadbd --no-defaults --datadir=$DATA --socket=$RUN/socket --pid-file=$RUN/pid --tmpdir=$RUN --skip-networking \
      --skip-grant-tables --innodb-flush-method=O_DIRECT --innodb-buffer-pool-size=8M --innodb-log-file-size=8M`,
    ping: `${MARIADB} -e 'select 1'`,
    fill: `${MARIADB} -e "create database bank; use bank; ${TABLES};
      insert into accounts select seq, 0, repeat(md5(seq), 6) from seq_1_to_${ACCOUNTS}"`,
    write: `${TRANSFERS} | ${MARIADB} bank`,
    check: `${MARIADB} bank -e 'check table accounts extended' | grep -q 'status.OK'; ${MARIADB} bank -e '${BALANCED}'`,
  },
  sqlite: {
    // The writer must be in the pod. It stops at its first error, and then confirms no batch.
    serve: `mkfifo $RUN/in $RUN/out; exec ${SQLITE} <>$RUN/in 1<>$RUN/out`,
    ping: "test -p $RUN/out",
    fill: `echo 'pragma journal_mode = wal; ${TABLES};
      insert into accounts select value, 0, hex(randomblob(100)) from generate_series(1, ${ACCOUNTS});' >$RUN/in
      read -r mode <$RUN/out; [ $mode = wal ]`,
    write: `{ ${TRANSFERS}; echo 'select 1;'; } >$RUN/in; read -r reply <$RUN/out`,
    check: `[ "$(${SQLITE} 'pragma integrity_check')" = ok ]; ${SQLITE} '${BALANCED}'`,
  },
  redis: {
    // The server is the same program, whose own package would start a service.
    serve: `exec -a redis-server redis-check-rdb --port 0 --unixsocket $RUN/socket --dir $DATA --save '' --appendonly yes \
      --appendfsync always --auto-aof-rewrite-min-size 64kb`,
    ping: `${REDIS} get n`,
    fill: `${REDIS} set n 0`,
    write: `${REDIS} -r 500 -i 0.001 eval "local n = redis.call('incr', 'n'); redis.call('hincrby', 'parts', n % 5000, 1)" 0`,
    check: `${REDIS} eval "local sum = 0; for _, part in ipairs(redis.call('hvals', 'parts')) do sum = sum + part end
      return sum == tonumber(redis.call('get', 'n')) and sum" 0`,
  },
} satisfies Record<string, Database>;

function commandOf(script: string, data: string, run: string): string[] {
  const path = [...globSync("/usr/lib/postgresql/*/bin"), "/usr/sbin", "/usr/bin"].join(":");
  const env = [`PATH=${path}`, `DATA=${data}`, `RUN=${run}`, `HOME=${run}`, `PGHOST=${run}`, "PGUSER=postgres"];
  return ["/usr/bin/env", "-i", "-C", "/", ...env, "bash", "--norc", "-ec", script];
}

/** Returns a command that runs a script on the machine, as the user of the pods. */
export function onMachine(script: string, data: string, run: string): [string, string[]] {
  return [
    "setpriv",
    [`--reuid=${DATABASE_UID}`, `--regid=${DATABASE_UID}`, "--clear-groups", ...commandOf(script, data, run)],
  ];
}

/** Returns a claim and a pod of the same name. */
function manifestOf(namespace: string, name: string, script: string, run: string): string {
  const paths = [run, ...globSync(["/usr", "/lib", "/lib64", "/etc/passwd"])];
  const metadata = { namespace, name };
  const mounts = paths.map((mountPath, i) => ({ name: `host-${i}`, mountPath, readOnly: mountPath !== run }));
  const container = {
    name,
    image: "trireme.local/hello:1",
    command: commandOf(script, "/data", run),
    volumeMounts: [...mounts, { name: "data", mountPath: "/data" }],
  };
  const pod = {
    restartPolicy: "Never",
    terminationGracePeriodSeconds: 0,
    securityContext: { runAsUser: DATABASE_UID, runAsGroup: DATABASE_UID },
    containers: [container],
    volumes: [
      ...paths.map((path, i) => ({ name: `host-${i}`, hostPath: { path } })),
      { name: "data", persistentVolumeClaim: { claimName: name } },
    ],
  };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "10Gi" } } };
  const items = [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim },
    { apiVersion: "v1", kind: "Pod", metadata, spec: pod },
  ];
  return JSON.stringify({ apiVersion: "v1", kind: "List", items });
}

/** Starts a database in a pod, fills it, and writes to it until `stop`, which throws if a request has failed. */
export async function startDatabase(
  namespace: string,
  name: string,
  database: Omit<Database, "check">,
  run: string,
): Promise<{ data: string; stop: () => Promise<void> }> {
  await must("install", ["-d", "-o", String(DATABASE_UID), run]);
  await applyText(manifestOf(namespace, name, database.serve, run));
  await eventually(`${name} responds`, () => must(...onMachine(database.ping, "", run)));
  const { spec } = await getJson("pv", (await getJson("pvc", name, "-n", namespace)).spec.volumeName);
  const sh = (script: string): Promise<string> => must(...onMachine(script, "", run), { timeoutMs: 900_000 });
  await sh(database.fill);
  await sh(database.write);
  const stopping = new AbortController();
  const write = async (): Promise<void> => {
    while (!stopping.signal.aborted) await sh(database.write);
  };
  const writing = Promise.allSettled([write()]);
  const stop = async (): Promise<void> => {
    stopping.abort();
    const [result] = await writing;
    if (result.status === "rejected") throw result.reason;
  };
  return { data: spec.local.path, stop };
}
