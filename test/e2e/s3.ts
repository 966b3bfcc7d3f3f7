import { once } from "node:events";
import { createInterface } from "node:readline";
import { startProgram } from "@trireme/system";

export const S3_KEYS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" };

/** Starts an S3 server on a free port of 127.0.0.1. It accepts any keys. */
export async function startS3(): Promise<{ port: number; stop: () => Promise<unknown> }> {
  const child = startProgram(["moto_server", "-H", "127.0.0.1", "-p", "0"], {
    endsWithParent: true,
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(child, "exit");
  const port = await new Promise<number>((resolve, reject) => {
    exited.then(() => reject(new Error("the S3 server has exited")), reject);
    createInterface(child.stderr).on("line", (line) => {
      const [, found] = /Running on http:\/\/127\.0\.0\.1:(\d+)/.exec(line) ?? [];
      if (found !== undefined) resolve(Number(found));
    });
  });
  return {
    port,
    stop: () => {
      child.kill();
      return exited;
    },
  };
}
