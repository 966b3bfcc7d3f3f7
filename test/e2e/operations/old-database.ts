/** A database and uploads that the last release has created, and that get standbys and `max_loss` after the upgrade. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { buildPostgresImages } from "../postgres/build.ts";
import { eventually, within } from "../process.ts";
import { type OldProject, sh } from "./old-project.ts";

const PSQL = "tri exec -T db -- psql -U postgres -h 127.0.0.1 -Atc";

function writeFile({ folder }: OldProject, keys: { db?: object; uploads?: object } = {}): void {
  const db = {
    image: "postgres:15",
    environment: { POSTGRES_PASSWORD: "secret", PGPASSWORD: "secret" },
    volumes: ["data:/var/lib/postgresql/data"],
    "x-trireme": keys.db,
  };
  const web = { image: "trireme.local/hello:1", user: "0:0", volumes: ["uploads:/uploads"] };
  const volumes = { data: {}, uploads: { "x-trireme": keys.uploads } };
  writeFileSync(join(folder, "compose.yaml"), JSON.stringify({ services: { db, web }, volumes }));
}

const KEYS = { db: { standbys: 2 }, uploads: { max_loss: "2m" } };

export async function applyOldDatabase(project: OldProject, checkout: string): Promise<void> {
  mkdirSync(project.folder);
  writeFile(project);
  await sh(project, `tri image load ${await buildPostgresImages()}; tri apply`, checkout);
  await eventually("db runs", () => sh(project, `${PSQL} 'create table kept as select 7 as n'`, checkout));
  await sh(project, "tri exec -T web -- sh -c 'echo picture >/uploads/kept'", checkout);
}

/** Expects that the present `tri` stores none of the three settings in the old cluster. */
export async function expectRefusedKeys(project: OldProject): Promise<void> {
  for (const [name, key] of Object.entries(KEYS)) {
    writeFile(project, { [name]: key });
    await expect(sh(project, "tri apply")).rejects.toThrow(
      /release 0\.3, which does not support[^]*nothing was applied/,
    );
  }
  await expect(sh(project, "tri cluster set network.virtual-ip=192.0.2.100")).rejects.toThrow("network.virtual-ip");
}

/** Adds the keys, and takes the power from the node of each volume. Then deletes the project. */
export async function expectFailover(project: OldProject): Promise<void> {
  writeFile(project, KEYS);
  await sh(project, "cd /; tri up --nodes 3; cd -; tri apply");
  for (const service of ["db", "web"]) {
    await within(180_000, "the loss of a node costs only recent writes", async () => {
      const status = await sh(project, "tri status || true");
      expect(status).toMatch(/database +Healthy[^]*database +recent writes/);
    });
    const table = await sh(project, `tri ps ${service} -o wide`);
    const [, node] = /Running(?: \(primary\))?  .* (node\d)/.exec(table)!;
    await sh(project, `tri local kill ${node}`);
    await within(180_000, "the data is served", async () => {
      expect(await sh(project, `timeout 10 ${PSQL} 'update kept set n = n returning n'`)).toMatch(/^7\n/);
      expect(await sh(project, "timeout 10 tri exec -T web -- cat /uploads/kept")).toBe("picture\n");
    });
    await sh(project, `tri local start ${node}`);
  }
  await sh(project, "tri down --volumes");
}
