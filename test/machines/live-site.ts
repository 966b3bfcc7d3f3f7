/** A machine on which Docker serves a file of the shape that makers publish, and the providers that the guides name. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildShopImages } from "../e2e/operations/shop/build.ts";
import type { Shell } from "../e2e/page.ts";
import { buildPostgresImages } from "../e2e/postgres/build.ts";
import { eventually } from "../e2e/process.ts";
import type { Lab, TestMachine } from "./lab.ts";
import { HOST, startIssuer } from "./reader.ts";
import { type Answers, typeOn } from "./terminal.ts";

export const SLOW = { timeoutMs: 600_000 };
export const PASSWORD = "correct-horse";
const S3_PORT = 9000;
const RECEIVER_PORT = 9001;

/** The data and the team's own code are in bind mounts, and `web` migrates at its start. */
const COMPOSE = `volumes:
  cache:
services:
  db:
    image: postgres:15
    restart: unless-stopped
    volumes: [./data/database:/var/lib/postgresql/data]
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: \${DB_PASSWORD}
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U shop
      interval: 5s
      start_period: 2m
  web:
    image: registry.example.com/shop:10
    restart: unless-stopped
    ports: ["8000:8000"]
    volumes:
      - ./uploads:/uploads
      - ./extensions:/app/cgi-bin/extensions
      - cache:/cache
    depends_on:
      db: { condition: service_healthy }
    environment:
      DATABASE_URL: postgres://shop:\${DB_PASSWORD}@db/shop
      RELEASE: first
`;

/** Accepts each request, and prints its path. */
const RECEIVER = `http.createServer(({ url }, response) => response.end(console.log(url))).listen(${RECEIVER_PORT})`;

/** Runs a command that must last until the reader presses Ctrl-C. */
const UNTIL_CTRL_C = 'until_ctrl_c() { timeout --foreground --signal INT 10 "$@" && return 1; [ $? = 124 ]; }';

export const s3Of = ({ address }: Lab): string => `http://${address}:${S3_PORT}`;
export const receiverOf = ({ address }: Lab): string => `http://${address}:${RECEIVER_PORT}`;

/** Returns the terminal of root on a machine, in the project's folder. Scripts with an input run without a terminal. */
export function terminalOf(lab: Lab, machine: TestMachine): Shell {
  const answers: Answers = [
    [/\[y\/n\] $/i, "y"],
    [/(?:Value|Password) of .*: $/, PASSWORD],
    [/^URL: $/m, `${receiverOf(lab)}/webhook`],
    [/shop=# $/, "select 'rows: ' || count(*) from orders \\g (pager=off) \\q"],
    [/\/ # $/, "exit"],
  ];
  return (script, input = "") => {
    const session = `set -e; export COMPOSE_ANSI=never; ${UNTIL_CTRL_C}; mkdir -p shop; cd shop\n${script}`;
    if (input !== "") return machine.run(session, { input });
    return typeOn(`${lab.dir}/laptop/bin/ssh`, machine.address, session, answers);
  };
}

/** Returns the variables of a laptop that has this machine's programs, and whose ssh and scp reach the lab. */
export function laptopEnv({ dir }: Lab): Record<string, string> {
  return { PATH: `${dir}/laptop/bin:${process.env.PATH}`, npm_config_prefix: `${dir}/laptop` };
}

function prepareLaptop(lab: Lab, server: TestMachine): void {
  mkdirSync(`${lab.dir}/laptop/bin`, { recursive: true });
  const config = `${lab.dir}/laptop/ssh-config`;
  const options = `IdentityFile ${lab.sshKey}\nLogLevel QUIET\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null`;
  writeFileSync(config, `${options}\nHost ${HOST}\nHostName ${server.address}\n`);
  for (const program of ["ssh", "scp"]) {
    const script = `#!/bin/sh\nexec nsenter --net=/run/netns/${lab.netns} /usr/bin/${program} -F ${config} "$@"\n`;
    writeFileSync(`${lab.dir}/laptop/bin/${program}`, script, { mode: 0o755 });
  }
}

/** Starts a bucket, a receiver of notifications and an ACME issuer, which end with the lab. Returns the issuer's URL. */
async function startProviders(lab: Lab, server: TestMachine): Promise<string> {
  await lab.ok(`cd ${lab.dir}
    moto_server -H ${lab.address} -p ${S3_PORT} </dev/null >s3.log 2>&1 &
    ${process.execPath} -e '${RECEIVER}' </dev/null >received 2>&1 &`);
  await eventually("the bucket", () => lab.ok(`curl -fsS --noproxy '*' -X PUT ${s3Of(lab)}/backups`));
  const directory = await startIssuer(lab, server);
  await server.put(`${lab.dir}/ca.pem`, "/root/issuer.pem");
  return directory;
}

/** Lets Docker serve the shop on `server`. `spare` only gets a login there. Returns the URL of the ACME issuer. */
export async function serveWithDocker(lab: Lab, server: TestMachine, spare: TestMachine): Promise<string> {
  prepareLaptop(lab, server);
  await lab.startRegistry([await buildPostgresImages(), await buildShopImages()], [server, spare]);
  const directory = await startProviders(lab, server);
  await server.ok(`echo ${server.address} ${HOST} staging.${HOST} shop-trial.${HOST} >>/etc/hosts`);
  await spare.ok(`echo ${server.address} old >>/etc/hosts; ssh-keyscan -t ed25519 old >>.ssh/known_hosts`);
  await spare.ok("umask 077; cat >.ssh/id_ed25519", { input: readFileSync(lab.sshKey, "utf8") });
  await server.ok("mkdir -p shop/extensions; cat >shop/compose.yaml", { input: COMPOSE });
  await server.ok("install /dev/stdin shop/extensions/ledger", {
    input: readFileSync(join(import.meta.dirname, "ledger.sh"), "utf8"),
  });
  await server.ok(
    `set -e; apt-get update; DEBIAN_FRONTEND=noninteractive apt-get install -y docker.io docker-cli docker-compose
    cd shop; echo DB_PASSWORD=${PASSWORD} >.env; docker compose up -d
    docker compose run --rm --entrypoint sh web -c 'echo docker >/cache/writer'`,
    SLOW,
  );
  return directory;
}
