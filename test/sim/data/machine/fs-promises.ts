/** Replaces node:fs/promises. Each change takes time, so a process can end between any two. */
import { currentProcess, notSimulated } from "./context.ts";
import { Inode, fileError } from "./disk.ts";
import { disk, existsSync, fstatSync, mkdirSync, readFileSync, readdirSync, realpathSync, rmSync } from "./fs.ts";

export { notSimulated as chown, notSimulated as lchown, notSimulated as opendir, notSimulated as unlink };

const BLOCKS = 10_000_000;

const wait = (maxMs = 2): Promise<void> => currentProcess().work(1, maxMs);

export const lstat = async (path: string): Promise<Inode> => disk().get(path);
export const stat = async (path: string): Promise<Inode> => disk().get(realpathSync(path));
export const realpath = async (path: string): Promise<string> => realpathSync(path);
export const readFile = async (path: string): Promise<string> => readFileSync(path);
export const chmod = async (path: string): Promise<void> => void disk().get(path);
export const mkdir = (...args: Parameters<typeof mkdirSync>): Promise<void> => wait().then(() => mkdirSync(...args));
export const rm = (...args: Parameters<typeof rmSync>): Promise<void> => wait().then(() => rmSync(...args));

export async function statfs(path: string): Promise<Record<string, number>> {
  await lstat(path);
  return { bsize: 4096, blocks: BLOCKS, bavail: disk().isFull ? 1 : BLOCKS, files: 0, ffree: 0 };
}

export async function readdir(path: string, { withFileTypes = false } = {}): Promise<unknown[]> {
  if (!withFileTypes) return readdirSync(path);
  return [...disk().get(path).entries].map(([name, inode]) => ({ name, isDirectory: () => inode.isDirectory() }));
}

export async function readlink(path: string): Promise<string> {
  if (/^\/proc\/self\/fd\/\d+$/.test(path)) return disk().resolve(path);
  const inode = disk().get(path);
  if (!inode.isSymbolicLink()) throw fileError("EINVAL", path);
  return inode.text;
}

export async function symlink(target: string, path: string): Promise<void> {
  await wait();
  if (existsSync(path)) throw fileError("EEXIST", path);
  disk().put(path, new Inode("link")).text = target;
}

export async function mkdtemp(prefix: string): Promise<string> {
  const path = prefix + crypto.randomUUID().slice(0, 6);
  await mkdir(path);
  return path;
}

export async function rmdir(path: string): Promise<void> {
  await wait();
  if (disk().get(path).entries.size > 0) throw fileError("ENOTEMPTY", path);
  disk().remove(path);
}

export async function rename(from: string, to: string): Promise<void> {
  await wait();
  disk().rename(from, to);
  const { machine } = currentProcess();
  if (disk().get(to).isDirectory()) machine.note(`renames ${disk().resolve(from)} to ${disk().resolve(to)}`);
  machine.context.step();
}

export async function writeFile(file: string | { readonly fd: number }, text: string): Promise<void> {
  await wait();
  const inode = typeof file === "string" ? disk().put(file, new Inode("file")) : fstatSync(file.fd);
  inode.text = text;
}

export async function open(path: string, flags?: string | number) {
  const inode = flags === "wx" ? disk().put(path, new Inode("file")) : disk().get(path);
  return {
    fd: disk().opened.push({ inode, path: disk().resolve(path).replace("//", "/") }) - 1,
    stat: async () => inode,
    sync: () => wait(20).then(() => disk().sync(inode)),
    async chmod() {},
    async close() {},
  };
}
