import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { TriremeError, pollUntil } from "@trireme/base";
import type { ContentStore, Cri } from "@trireme/cri";
import { PATRONI_IMAGE } from "@trireme/contracts";
import { blobFolderOf, localCtrFlags } from "@trireme/machine";
import { runProgram, syncDirectory } from "@trireme/system";

/** Beside the agent's bundle. */
const FOLDER = `${import.meta.dirname}/patroni`;
const IMPORT_MS = 300_000;

export interface BundledImageOptions {
  readonly cri: Pick<Cri, "imageStatus">;
  readonly store: Pick<ContentStore, "manifestOf">;
  readonly config: { readonly dir: string; readonly criSocket: string };
}

/**
 * Returns a function that resolves to the ID of Patroni's image. It imports the release's archive if the node has no
 * such image or that of another release, so that only nodes with a member pay for it.
 */
export function bundledImage({ config, cri, store }: BundledImageOptions): () => Promise<string> {
  const findId = async (): Promise<string | false> => (await cri.imageStatus(PATRONI_IMAGE))?.id ?? false;
  const provide = async (): Promise<string> => {
    if (existsSync(`${FOLDER}/images.tar`)) {
      const [, digest] = (await readFile(`${FOLDER}/images.txt`, "utf8")).trim().split(" ");
      if ((await store.manifestOf(PATRONI_IMAGE))?.digest !== digest || !(await findId())) {
        const ctr = ["ctr", "-a", config.criSocket, "-n", "k8s.io"];
        await runProgram([...ctr, "images", "import", ...localCtrFlags(), `${FOLDER}/images.tar`], {
          timeout: IMPORT_MS,
        });
        await syncDirectory(blobFolderOf(config));
      }
    } else if (!(await findId())) {
      const fix = "in a checkout, run `node deploy/patroni/build.ts`, and `./tri up` if the cluster is in Docker";
      throw new TriremeError("NotFound", `this build of Trireme lacks ${FOLDER}/images.tar: ${fix}`);
    }
    return pollUntil(findId, {
      intervalMs: 20,
      timeoutMs: 10_000,
      message: `the runtime does not list ${PATRONI_IMAGE}`,
    });
  };
  let running: Promise<string> | undefined;
  return () => (running ??= provide().finally(() => (running = undefined)));
}
