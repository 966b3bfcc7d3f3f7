import type { Container } from "@trireme/api";
import { repositoryOf } from "./image-name.ts";

/** Common databases and their default TCP ports, by the last component of the image name. */
export const DATABASES: Readonly<Record<string, readonly number[]>> = {
  postgres: [5432],
  postgresql: [5432],
  postgis: [5432],
  pgvector: [5432],
  timescaledb: [5432],
  mysql: [3306],
  mariadb: [3306],
  mongo: [27_017],
  mongodb: [27_017],
  redis: [6379],
  valkey: [6379],
  "clickhouse-server": [8123, 9000],
  couchdb: [5984],
  elasticsearch: [9200, 9300],
  opensearch: [9200, 9300],
  meilisearch: [7700],
  minio: [9000, 9001],
  rabbitmq: [5672, 15_672],
};

export const isDatabaseImage = (image = ""): boolean =>
  Object.hasOwn(DATABASES, repositoryOf(image).split("/").at(-1)!);

/** Whether the first argument for the image of a database starts its server. Entrypoints pass options on to it. */
export const startsDatabase = (argument = "-"): boolean =>
  /^-|(?:^|\/)(?:postgres|mysqld|mariadbd|mongod|(?:\w+-)?server)$/.test(argument);

const REDIS_IMAGE = /(?:^|[/_-])(?:redis|valkey|keydb)(?:-stack)?(?:-server)?$/;

/**
 * Whether a container runs Redis or one of its forks, and does not show that each write reaches a file. By default,
 * Redis saves only after up to an hour. A configuration file is not read, so it counts as that default.
 */
export function keepsWritesInMemory({ args = [], command = [], env = [], image = "" }: Container): boolean {
  const words = [...command, ...args].join(" ");
  const program = /\b(?:redis|valkey|keydb)-(server|cli)\b/.exec(words)?.[1];
  if (program === undefined ? !REDIS_IMAGE.test(repositoryOf(image)) : program === "cli") return false;
  // Some images take their options from a variable, such as REDIS_ARGS. The last option counts.
  const options = [...env.map(({ value = "" }) => value), words].join(" ");
  return [...options.matchAll(/--appendonly\s+["']?(\w+)/gi)].at(-1)?.[1]?.toLowerCase() !== "yes";
}

/** Returns the major version of PostgreSQL that the tag of an image names, if it names one. */
export const postgresMajor = (image = ""): string | undefined =>
  /(?:^|\/)(?:(?:postgres|postgresql|postgis):|(?:pgvector|timescaledb):[\w.-]*pg)(\d+)/.exec(image)?.[1];
