import { join } from "node:path";
import { builderOf } from "@trireme/cli";
import { must } from "../../process.ts";

const BUILD_MS = 900_000;

/** Returns an archive with the versions of the shop. */
export async function buildShopImages(): Promise<string> {
  process.env.TRIREME_ROOT = join(import.meta.dirname, "../../../..");
  const [builder, ...args] = builderOf(import.meta.dirname);
  await must(builder!, args, { timeoutMs: BUILD_MS });
  return `${args.at(-1)}/images.tar`;
}
