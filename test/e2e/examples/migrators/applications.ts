/** One shop for each migrator. `/` is static, `/order` adds a row, and `/count` counts the rows. */

export interface Version {
  readonly name: string;
  /** The column that the code uses. */
  readonly column: string;
  /** SQL statements. */
  readonly migrations: readonly string[];
}

export interface Application {
  readonly migrate: string;
  readonly serve: string;
  /** By path below /app. */
  readonly files: Readonly<Record<string, string>>;
}

const DATABASE = "postgresql://postgres:shop@db/postgres";

export function knex({ column, migrations, name }: Version): Application {
  const server = `const db = require("knex")(require("./knexfile"));
const pages = {
  "/": async () => "${name}",
  "/order": () => db("orders").insert({ ${column}: "tea" }).then(() => "${name}"),
  "/count": () => db("orders").count("${column}").then(([{ count }]) => count),
};
require("http")
  .createServer((request, response) =>
    pages[request.url]().then(
      (text) => response.end(text),
      (error) => (console.error(error), response.writeHead(500).end()),
    ),
  )
  .listen(8000);`;
  const steps = migrations.map((sql, i) => [
    `migrations/00${i}.js`,
    `exports.up = (db) => db.raw("${sql}");\nexports.down = async () => {};`,
  ]);
  return {
    migrate: "node node_modules/knex/bin/cli.js migrate:latest",
    serve: "node server.js",
    files: {
      "knexfile.js": `module.exports = { client: "pg", connection: "${DATABASE}" };`,
      "server.js": server,
      ...Object.fromEntries(steps),
    },
  };
}

export function alembic({ column, migrations, name }: Version): Application {
  const server = `from wsgiref.simple_server import make_server
from sqlalchemy import create_engine, text
engine = create_engine("${DATABASE}", pool_pre_ping=True)
QUERIES = {
    "/order": "insert into orders (${column}) values ('tea') returning '${name}'",
    "/count": "select count(${column}) from orders",
}
def app(request, respond):
    page = "${name}"
    if request["PATH_INFO"] in QUERIES:
        with engine.begin() as db:
            page = db.execute(text(QUERIES[request["PATH_INFO"]])).scalar()
    respond("200 OK", [])
    return [str(page).encode()]
make_server("", 8000, app).serve_forever()`;
  const environment = `from alembic import context
from sqlalchemy import create_engine
with create_engine("${DATABASE}").begin() as db:
    context.configure(connection=db)
    context.run_migrations()`;
  const steps = migrations.map((sql, i) => [
    `migrations/versions/r${i}.py`,
    `from alembic import op
revision = "r${i}"
down_revision = ${i === 0 ? "None" : `"r${i - 1}"`}
def upgrade():
    op.execute("${sql}")`,
  ]);
  return {
    migrate: "python3 -m alembic upgrade head",
    serve: "python3 server.py",
    files: {
      "alembic.ini": "[alembic]\nscript_location = migrations\n",
      "migrations/env.py": environment,
      "server.py": server,
      ...Object.fromEntries(steps),
    },
  };
}
