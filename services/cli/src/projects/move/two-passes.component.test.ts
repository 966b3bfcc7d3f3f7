/** Goal: after both passes, a volume equals the stopped folder. Method: busybox runs the scripts of both sides. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { buffer, text } from "node:stream/consumers";
import { sleep } from "@trireme/base";
import { afterAll, expect, it } from "vitest";
import { type Source, dockerSource } from "../volumes/endpoints.ts";
import { type Entries, metered } from "../volumes/entries.ts";
import { FINISH, INSPECT, RECEIVE, RECEIVE_REST, SWITCH, stagedArchive } from "../volumes/import-scripts.ts";
import type { DockerShell } from "./docker-shell.ts";
import { obstacleOf, twoPasses } from "./two-passes.ts";

// /tmp may be a tmpfs, which sets no ctime for mmap.
const ROOT = mkdtempSync("/var/tmp/two-passes-");
execFileSync("busybox", ["--install", "-s", ROOT]);
const env = { PATH: ROOT };
afterAll(() => rmSync(ROOT, { recursive: true }));

const sh = (cwd: string, script: string, input: Buffer | string = ""): string =>
  execFileSync("sh", ["-ec", script], { cwd, env, input, stdio: "pipe" }).toString();

/** Prints the names, types, modes, owners, times, targets, contents and numbers of links. */
const describe = (folder: string): string =>
  sh(folder, "{ find . -exec stat -c '%N %f %u %g %Y %h' {} +; find . -type f -exec md5sum {} +; } | sort");

const shell = {
  async *read({ source }, script, stdin) {
    const child = spawn("sh", ["-ec", script], { cwd: source, env });
    const ended = Promise.all([once(child, "close"), text(child.stderr)]);
    child.stdin.end(stdin);
    yield* child.stdout;
    const [[code], message] = await ended;
    if (code !== 0) throw new Error(message);
  },
} satisfies Pick<DockerShell, "read"> as unknown as DockerShell;

/** Longer than a file needs to count as settled. */
const settle = (): Promise<void> => sleep(3100);

function prepare(script: string, lost: Parameters<typeof twoPasses>[2] = []) {
  const [folder, volume] = [0, 1].map(() => mkdtempSync(`${ROOT}/folder-`)) as [string, string];
  sh(folder, script);
  const { first, last } = twoPasses(shell, dockerSource({ type: "bind", source: folder }), lost);
  /** Returns the bytes of content. `onEntry` runs before each entry is read. */
  async function send({ isRest, read }: Source, onEntry = (): unknown => undefined): Promise<number> {
    async function* entries(): Entries {
      for await (const entry of read(() => {})) {
        await onEntry();
        yield entry;
      }
    }
    let sum = 0;
    const archive = await buffer(stagedArchive(metered(entries(), (bytes) => (sum += bytes))));
    sh(volume, isRest ? RECEIVE_REST : RECEIVE, archive);
    return sum;
  }
  async function finish(): Promise<number> {
    const bytes = await send(last);
    sh(volume, `${SWITCH}\n${FINISH}`);
    expect(describe(volume)).toBe(describe(folder));
    return bytes;
  }
  return { folder, volume, first, last, send, finish };
}

/** The reader blocks in such a file until the test consumes it. */
const large = (name: string): string => `dd if=/dev/urandom of=${name} bs=1M count=2`;

it.concurrent("sends only the changed files again, and ends with every change", async () => {
  const { finish, first, folder, send, volume } = prepare(`${large("kept")}
    mkdir -p old/deep to-file empty; ${large("old/deep/moved")}; truncate -s 1M sparse; : >nothing
    for name in deleted renamed rewritten to-folder to-link mode owner linked split to-file/a ' a b ' 'new
line' "it's" ü large-id; do echo 1 >"$name"; done
    chown 3000000:3000001 large-id; chmod 4755 large-id; ln kept twin; ln split other; ln -s kept link; mkfifo pipe`);
  await settle();
  expect(await send(first)).toBeGreaterThan(5 * 2 ** 20);
  expect(sh(volume, INSPECT)).toBe("empty\n");
  sh(
    folder,
    `rm -r deleted to-folder to-link to-file link other empty; mv renamed new-name; mv old new
    cp -p rewritten ../earlier; echo 2 | dd of=rewritten conv=notrunc; touch -r ../earlier rewritten
    mkdir to-folder; echo 3 | tee to-folder/a to-file other; ln -s /etc to-link; ln -s 'a
b' link; chown -h 5:6 link owner; chmod 600 mode; ln linked new/linked; chown 7:8 .; chmod 2750 . new`,
  );
  expect(await finish()).toBeLessThan(100);
});

it.concurrent("sends a file again that has changed in the second of its first copy", async () => {
  const { finish, first, folder, send } = prepare(":");
  await sleep(1000 - (Date.now() % 1000) + 20);
  writeFileSync(`${folder}/rows`, "1");
  expect(await send(first)).toBe(0);
  writeFileSync(`${folder}/rows`, "2");
  await finish();
});

it.concurrent("survives files that shrink, grow, vanish or change their type while they are read", async () => {
  const { finish, first, folder, send } = prepare(["a", "b", "c", "d", "e"].map(large).join(";"));
  await settle();
  const changes = [
    "for f in *; do echo 1 >$f; done",
    "rm *; mkfifo a b c d e",
    "rm *",
    `${large("a")}; cat a a | tee b c d e`,
  ];
  await send(first, () => sh(folder, `{ ${changes.shift() ?? ":"}; } >/dev/null`));
  await finish();
});

it.concurrent("keeps no content of a folder that had another's name during the first pass", async () => {
  const { finish, first, folder, send } = prepare(`mkdir a b; for f in a/1 a/2 b/1 b/2; do ${large("$f")}; done
    touch -d @5 */*`);
  await settle();
  const swap = (): string => sh(folder, "mv a c; mv b a; mv c b");
  let entries = 0;
  await send(first, () => entries++ === 0 && swap());
  swap();
  await finish();
});

it("notices a write to a page that a mapping had changed before", async () => {
  const { finish, first, folder, send } = prepare("echo 0 >rows");
  const script = `import mmap, sys
file = open("rows", "r+b"); page = mmap.mmap(file.fileno(), 0)
for line in sys.stdin: page[0] = ord(line[0]); print(flush=True)`;
  const writer = spawn("/usr/bin/python3", ["-c", script], { cwd: folder });
  writer.stdin.write("1\n");
  await once(writer.stdout, "data");
  await settle();
  // The receiver shares the file system, so the write must precede its sync.
  async function* read(): Entries {
    yield* first.read();
    writer.stdin.end("2\n");
    await once(writer, "exit");
  }
  expect(await send({ ...first, read })).toBe(2);
  await finish();
});

it.concurrent("frees the room of outdated content before the last pass needs it", async () => {
  const { first, folder, last, send, volume } = prepare(large("rows"));
  await settle();
  await send(first);
  sh(folder, "touch rows");
  await send(last);
  expect(Number.parseInt(sh(volume, "du -sm ."), 10)).toBeLessThan(4);
});

it.concurrent("fails if a file changes during the last pass, or the first has left nothing", async () => {
  const { first, folder, last, send, volume } = prepare(large("rows"));
  expect(() => sh(volume, RECEIVE_REST)).toThrow("can't remove");
  await send(first);
  await expect(send(last, () => sh(folder, "echo >>rows"))).rejects.toThrow("rows has changed after the containers");
  expect(existsSync(`${volume}/rows`)).toBe(false);
});

it("rejects a name that is not UTF-8 in the first pass, since two of them could become one", async () => {
  const { finish, first, send } = prepare(String.raw`echo 1 >"$(printf 'caf\351')"; echo 2 >"$(printf 'caf\350')"`);
  await expect(send(first).then(finish)).rejects.toThrow('the name "caf\uFFFD" is not valid UTF-8');
});

it("finds a folder that is named after its host in the first pass", async () => {
  const lost = { service: "queue", hostname: "host", suffix: "host", commands: "" };
  const { first, send } = prepare("mkdir -p mnesia/rabbit@host", [lost]);
  await expect(send(first)).rejects.toThrow("queue has data in mnesia/rabbit@host");
});

it.each([
  ["ext2/ext3\n500000", undefined],
  ["xfs\n500001", "it has more than 500000 files"],
  ["nfs\n1", "the file system nfs may hide changes"],
])("judges the probe %j", (probed, obstacle) => {
  expect(obstacleOf(probed)).toBe(obstacle);
});
