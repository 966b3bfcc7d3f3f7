import { images as blog } from "../../../deploy/examples/blog/images.ts";
import type { ImageRecipe } from "../../../deploy/images/recipe.ts";

const DATA = "/var/lib/postgresql/data";

/** Like the official image: starts as root, takes ownership of the data folder, and initializes it only if it is empty. */
const ENTRYPOINT = `#!/bin/sh
set -e
as_postgres="busybox start-stop-daemon --start --chuid postgres:postgres --pidfile /none --exec /usr/bin/env --"
busybox chown -R postgres "$PGDATA"
chmod 700 "$PGDATA"
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  $as_postgres initdb --auth=trust --no-locale --no-sync
  echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
fi
exec $as_postgres postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c jit=off
`;

const installed = blog.find(({ name }) => name.includes("postgres"))!.layers.slice(0, -1);

export const images: readonly ImageRecipe[] = [
  {
    name: "docker.io/library/postgres:15",
    layers: [
      ...installed,
      { from: "files", texts: { start: ENTRYPOINT }, executable: ["start"], folders: { [DATA.slice(1)]: 0o777 } },
    ],
    config: {
      entrypoint: ["/start"],
      env: [`PGDATA=${DATA}`, "PGHOST=/tmp", "PGUSER=postgres", "PATH=/usr/lib/postgresql/15/bin:/usr/bin"],
      exposedPorts: ["5432/tcp"],
      stopSignal: "SIGINT",
      volumes: [DATA],
    },
  },
];
