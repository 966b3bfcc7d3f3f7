import { existsSync } from "node:fs";
import { join } from "node:path";
import { builderOf } from "@trireme/cli";
import { ROOT } from "../../cluster.ts";
import { must } from "../../process.ts";

const BUILD_MS = 900_000;
/** Debian has no small S3 server, and its rclone is built without `serve s3`. */
const GARAGE = join(ROOT, ".tools/garage-2.2.0");

/** Returns the archives with the images of the blog, and with those of images.ts. */
export async function buildUploadImages(): Promise<string[]> {
  process.env.TRIREME_ROOT = ROOT;
  const create = ["create", "-qy", "-p", GARAGE, "--override-channels", "-c", "conda-forge", "garage=2.2.0"];
  if (!existsSync(join(GARAGE, "bin/garage"))) await must("micromamba", create, { timeoutMs: BUILD_MS });
  const archives: string[] = [];
  for (const folder of [join(ROOT, "deploy/examples/blog"), import.meta.dirname]) {
    const [builder, ...args] = builderOf(folder);
    await must(builder!, args, { timeoutMs: BUILD_MS });
    archives.push(`${args.at(-1)}/images.tar`);
  }
  return archives;
}
