import { expect, it } from "vitest";
import { keepsWritesInMemory } from "./databases.ts";

it.each([
  [{ image: "redis:7" }, true],
  [{ image: "valkey/valkey:8", args: ["--save", "60", "1"] }, true],
  [{ image: "shop-redis:latest", args: ["/etc/redis.conf"] }, true],
  [{ image: "debian", command: ["sh", "-c", "exec /usr/bin/redis-server --dir /data"] }, true],
  [{ image: "redis", args: ["--appendonly", "yes", "--appendonly", "no"] }, true],
  [{ image: "redis", args: ["redis-server", "--appendonly", "yes"] }, false],
  [{ image: "redis", command: ["sh", "-c", "redis-server --appendonly 'yes'"] }, false],
  [{ image: "redis/redis-stack-server", env: [{ name: "REDIS_ARGS", value: "--appendonly yes" }] }, false],
  [{ image: "redis", args: ["redis-cli", "-h", "redis-server", "--rdb", "/dumps/a"] }, false],
  [{ image: "oliver006/redis_exporter" }, false],
  [{ image: "shop", env: [{ name: "REDIS_HOST", value: "redis-server" }] }, false],
])("%j keeps writes only in memory: %s", (container, expected) => {
  expect(keepsWritesInMemory({ name: "a", ...container })).toBe(expected);
});
