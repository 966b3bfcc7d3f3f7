import { existsSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { PassThrough } from "node:stream";
import type { Access } from "../../shared/access/access.ts";
import { printable } from "../../shared/colour.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote } from "../objects/output.ts";
import { packArchive, unpackArchive } from "./archive.ts";
import { write } from "./channels.ts";
import type { ContainerRef } from "./containers.ts";
import { type Streams, exec } from "./exec.ts";

type Client = Access["client"];

/** Maximum length of tar's messages in an error. */
const MAX_MESSAGE = 2000;
const DISCARD: Streams = { stdout: () => undefined, stderr: () => undefined };

/** Copies a local file or folder into a container. Destinations have the same meaning as for `cp -r`. */
export async function upload(client: Client, ref: ContainerRef, source: string, destination: string): Promise<void> {
  const mustBeFolder = !statSync(source).isDirectory() && destination.endsWith("/");
  const isFolder = mustBeFolder || (await exec(client, ref, ["test", "-d", destination], DISCARD)) === 0;
  const [folder, name] = isFolder ? [destination, split(source).name] : [dirname(destination), basename(destination)];
  await runTar(client, ref, ["-xmf", "-", "-C", folder], { stdin: packArchive(source, name, printNote) });
}

interface DownloadOptions {
  readonly followLink?: boolean | undefined;
  /** The path that the user has typed, if it is not the source. Only that path may name a local file. */
  readonly typed?: string;
}

/** Copies a file or folder out of a container. Destinations have the same meaning as for `cp -r`. */
export async function download(
  client: Client,
  ref: ContainerRef,
  source: string,
  destination: string,
  { followLink = false, typed = source }: DownloadOptions,
): Promise<void> {
  const { folder, name } = split(source);
  const isFolder = destination.endsWith("/") || (existsSync(destination) && statSync(destination).isDirectory());
  const path = isFolder
    ? join(realpathSync(destination), split(typed).name)
    : join(realpathSync(dirname(destination)), basename(destination));
  const archive = new PassThrough();
  const sent = runTar(client, ref, [followLink ? "-chf" : "-cf", "-", "-C", folder, `./${name}`], {
    stdout: (data) => write(archive, data),
  });
  // Extract everything that has arrived, even if tar fails to read a file.
  const outcome = Promise.allSettled([sent.finally(() => archive.end())]);
  await unpackArchive(archive, name, path, printNote);
  const [result] = await outcome;
  if (result.status === "rejected") throw result.reason;
}

/** Splits a path. The name is "." if the path refers to the contents of a folder. */
function split(path: string): { folder: string; name: string } {
  const name = basename(path);
  return ["", ".", ".."].includes(name) ? { folder: path, name: "." } : { folder: dirname(path), name };
}

async function runTar(client: Client, ref: ContainerRef, args: string[], streams: Partial<Streams>): Promise<void> {
  let message = "";
  const stderr = (data: Buffer): void => {
    message = (message + data.toString()).slice(0, MAX_MESSAGE);
  };
  const code = await exec(client, ref, ["tar", ...args], { ...DISCARD, stderr, ...streams });
  if (code === 0) return;
  throw cliError("copy-failed", printable(message).trim() || `tar exited with code ${code}`, {
    place: `pod/${ref.pod.metadata.name}`,
  });
}
