/** Builds the images of PostgreSQL for tests. As a program, it prints the path of their archive. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { builderOf } from "@trireme/cli";
import { must, run } from "../process.ts";
import { POSTGRES_17 } from "./images.ts";

const BUILD_MS = 900_000;

export const hasPostgres17 = existsSync(POSTGRES_17) || (await run("sh", ["-c", "command -v micromamba"])).code === 0;

/**
 * Returns an archive for `tri image load` with `postgres:15`, and with `postgres:17` if {@link hasPostgres17}. `folder`
 * may have another `images.ts` that includes them.
 */
export async function buildPostgresImages(folder = import.meta.dirname): Promise<string> {
  if (hasPostgres17 && !existsSync(POSTGRES_17)) {
    const source = ["--override-channels", "-c", "conda-forge", "postgresql=17"];
    await must("micromamba", ["create", "-qy", "-p", POSTGRES_17, ...source], { timeoutMs: BUILD_MS });
  }
  process.env.TRIREME_ROOT = join(import.meta.dirname, "../../..");
  const [builder, ...args] = builderOf(folder);
  await must(builder!, args, { timeoutMs: BUILD_MS });
  return `${args.at(-1)}/images.tar`;
}

if (import.meta.main) console.log(await buildPostgresImages());
