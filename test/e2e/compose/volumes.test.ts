/**
 * Goal: whatever docker compose keeps of a project's data is kept. Method: projects with each kind of mount are written
 * to, restarted, changed and removed, by an administrator of the local cluster and by a user of one namespace.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { helloImages } from "../../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";
import { ROOT, ensureCluster, getJson, kubectl, leaveNamespace, livePods, tri, triOk } from "../cluster.ts";
import { type Finished, eventually, run } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-volumes-"));
const IMAGE = "trireme.local/with-volume:1";
const TIMEOUT_MS = 500_000;
const PROJECTS = ["volumes-image", "volumes-folders", "volumes-copies"] as const;

function write(path: string, text: string, mode = 0o644): string {
  const file = join(HOME, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text, { mode });
  return file;
}

const service = (keys: object): object => ({
  image: IMAGE,
  entrypoint: "sleep 3600",
  stop_grace_period: "0s",
  ...keys,
});

function apply(name: string, services: object, ...flags: string[]): Promise<Finished> {
  const file = write(`${name}/compose.yaml`, JSON.stringify({ services, volumes: { named: {} } }));
  const args = ["apply", "-f", file, ...flags];
  const options = { timeoutMs: TIMEOUT_MS };
  return flags.includes("--kubeconfig") ? run(join(ROOT, "tri"), args, options) : tri(args, options);
}

async function outputOf(code: number, running: Promise<Finished>): Promise<string> {
  const { stderr, stdout, ...done } = await running;
  expect(done.code, stdout + stderr).toBe(code);
  return stdout + stderr;
}

const down = (name: string, ...flags: string[]): Promise<string> =>
  outputOf(0, tri(["delete", "-f", join(HOME, name), ...flags], { timeoutMs: TIMEOUT_MS }));

const podOf = (name: string): Promise<string> =>
  eventually(`one pod of ${name}`, async () => {
    const pods = await livePods(`app.kubernetes.io/part-of=${name}`, name);
    expect(pods.map(({ status }) => status.phase)).toEqual(["Running"]);
    return pods[0].metadata.name as string;
  });

const shell = async (name: string, script: string): Promise<string> =>
  (await kubectl("exec", "-n", name, await podOf(name), "--", "sh", "-ec", script)).trim();

beforeAll(async () => {
  await ensureCluster();
  const [hello] = await helloImages();
  const layers = [...hello!.layers, await layerOf([{ type: "file", path: "data/seed", content: Buffer.from("seed") }])];
  const config = { ...hello!.config, user: "0:0", volumes: ["/data"] };
  writeFileSync(join(HOME, "image.tar"), await packImages([{ name: IMAGE, layers, config }], process.arch));
  await triOk("image", "load", join(HOME, "image.tar"));
}, TIMEOUT_MS);

afterAll(async () => {
  for (const name of PROJECTS) await leaveNamespace(name);
  rmSync(HOME, { recursive: true });
});

describe.concurrent("volumes", { timeout: TIMEOUT_MS }, () => {
  it("keeps the VOLUME of an image through changes, and stops before it would be hidden", async () => {
    const name = PROJECTS[0];
    await outputOf(0, apply(name, { db: service({}) }));
    expect(await shell(name, "echo rows > /data/rows; cat /data/seed")).toBe("seed");
    expect(await outputOf(1, tri(["scale", "-n", name, "db=2"]))).toContain("would share the anonymous volume");

    const renamed = { pg: service({ volumes: ["named:/data"] }) };
    expect(await outputOf(1, apply(name, renamed))).toContain("--reuse-volume db-data");
    expect(await down(name, "--remove-orphans")).toContain("anonymous");
    await outputOf(0, apply(name, renamed, "--reuse-volume", "db-data"));
    expect(await shell(name, "cat /data/rows")).toBe("rows");
    await down(name, "--volumes");
  });

  it("mounts this machine's folders and files in both directions, and never deletes them", async () => {
    const name = PROJECTS[1];
    const outside = write("outside/old", "old");
    const state = write(`${name}/acme.json`, "{}", 0o600);
    const services = { db: service({ volumes: ["../outside:/data", "./missing:/new", "./acme.json:/acme.json"] }) };
    await outputOf(0, apply(name, services));
    write("outside/later", "later");
    expect(await shell(name, "echo 1 > /new/a; echo 2 > /acme.json; cat /data/old /data/later")).toBe("oldlater");
    expect(await outputOf(0, apply(name, services))).toContain("unchanged");

    await down(name, "--volumes");
    expect([outside, join(HOME, name, "missing/a"), state].map((file) => readFileSync(file, "utf8"))).toEqual([
      "old",
      "1\n",
      "2\n",
    ]);
    expect(statSync(state).mode & 0o777).toBe(0o600);
    expect(existsSync(join(HOME, "outside/seed"))).toBe(false);
    await eventually("no PersistentVolume is left", async () => {
      expect((await getJson("pv", "-l", `app.kubernetes.io/part-of=${name}`)).items).toEqual([]);
    });
  });

  it("copies the files of a limited user, and carries the service's own over an edit", async () => {
    const name = PROJECTS[2];
    const kubeconfig = write("kubeconfig", await triOk("user", "add", "volumes-dev", "--project", name), 0o600);
    write(`${name}/conf.d/a.conf`, "1");
    write(`${name}/conf.d/gone.conf`, "");
    write(`${name}/tls.key`, "key", 0o600);
    const volumes = ["./conf.d:/etc/conf.d", "./tls.key:/tls.key:ro"];
    const services = { web: service({ user: "1234", tmpfs: ["/data"], volumes }) };
    await outputOf(0, apply(name, services, "--kubeconfig", kubeconfig));
    expect(await shell(name, "echo own > /etc/conf.d/own; cat /tls.key; stat -c %a /tls.key")).toBe("key600");

    write(`${name}/conf.d/a.conf`, "2");
    rmSync(join(HOME, name, "conf.d/gone.conf"));
    await outputOf(0, apply(name, services, "--kubeconfig", kubeconfig));
    expect(await shell(name, "cd /etc/conf.d; echo *; cat a.conf own")).toBe("a.conf own\n2own");
    expect(existsSync(join(HOME, name, "conf.d/own"))).toBe(false);
    await triOk("user", "remove", "volumes-dev");
  });
});
