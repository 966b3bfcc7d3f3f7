/**
 * Goal: the guide to gRPC does what it says, and grpcurl and Python need only default options and the shipped protos.
 * Method: follow the page in an empty folder, then give its programs bad releases, and kill their server.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { VERSION } from "@trireme/base";
import { connect } from "@trireme/grpc-client";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import {
  CLUSTER,
  ROOT,
  ensureCluster,
  freshNamespace,
  getJson,
  leaveNamespace,
  settledStatus,
  triOk,
} from "../cluster.ts";
import { type Shell, expectAllTyped, followPage, outputOf } from "../page.ts";
import { eventually, must, run } from "../process.ts";

/** Debian has no grpcurl, and its grpc_tools cannot parse `optional`. */
const PACKAGES = ["grpcurl=1.9.3", "grpcio-tools=1.78.1", "python=3.12", "jq"];
const TOOLS = join(ROOT, ".tools/grpc-1.78");
const hasConda = existsSync(TOOLS) || (await run("sh", ["-c", "command -v micromamba"])).code === 0;

const LONG_MS = 600_000;
/** Twenty ConfigMaps of 512 KiB. */
const LARGE = Array.from({ length: 20 }, (_, i) => `large-${String(i).padStart(2, "0")}`);

let folder: string;
let printed = "";

/** Keeps exported variables and functions from one script to the next, as the reader's terminal does. */
const shell: Shell = async (script, input = "") => {
  const session = `. ./session; trap '{ export -p; declare -f; } >session' EXIT\n${script}`;
  const env = {
    TRIREME_CLUSTER: CLUSTER,
    PATH: [dirname(process.execPath), ROOT, `${TOOLS}/bin`, process.env.PATH].join(":"),
  };
  const args = ["--norc", "-eo", "pipefail", "-c", session];
  const done = await run("bash", args, { cwd: folder, env, input, timeoutMs: 180_000 });
  printed += done.stdout;
  return done;
};
const sh = (script: string, exitCode = 0): Promise<string> => outputOf(shell, script, "", exitCode);
const read = (name: string): string => readFileSync(join(folder, name), "utf8");
const revision = async (): Promise<number> =>
  (await getJson("project", "shop", "-n", "shop")).status.revisions.at(-1).revision;

describe.skipIf(!hasConda)("the guide to gRPC", { timeout: LONG_MS }, () => {
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "trireme-grpc-"));
    if (!existsSync(TOOLS)) {
      const source = ["--override-channels", "-c", "conda-forge", ...PACKAGES];
      await must("micromamba", ["create", "-qy", "-p", TOOLS, ...source], { timeoutMs: LONG_MS });
    }
    writeFileSync(join(folder, "session"), "");
    // Otherwise npm installs into a parent folder that has one.
    writeFileSync(join(folder, "package.json"), "{}");
    await ensureCluster();
    await freshNamespace("shop");
    await must(process.execPath, [join(ROOT, "deploy/release/build.ts"), folder, VERSION], { timeoutMs: LONG_MS });
  }, LONG_MS);

  afterAll(async () => {
    rmSync(folder, { recursive: true });
    await leaveNamespace("shop");
  });

  it("releases a compose file with each client, and lists 10 MB", async () => {
    const { servers, kubeconfig } = await settledStatus();
    await using admin = connect({ kubeconfig });
    await followPage("docs/guides/grpc.md", shell, {
      replace: {
        "10.0.0.1:6444 10.0.0.2:6444 10.0.0.3:6444": servers.map(({ endpoints }) => endpoints.grpc).join(" "),
      },
      after: {
        "Release with Python": async () => {
          const data = { text: "x".repeat(512 * 1024) };
          for (const name of LARGE) {
            await admin.apply({ apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace: "shop" }, data });
          }
          printed = "";
        },
        // Once from Python, and once from grpcurl.
        "List in pages": async () => expect(printed.match(/^large-.*/gm)).toEqual([...LARGE, ...LARGE]),
        Watch: async () => expect(printed).toMatch(/^21 ConfigMaps$/m),
      },
    });
  });

  it("reports an invalid file to grpcurl and Python, and changes nothing", async () => {
    const before = await revision();
    writeFileSync(join(folder, "invalid.yaml"), `${read("compose.yaml")}    depends_on: [nothing]\n`);
    expect(await sh("release invalid.yaml invalid", 67)).toMatch(/Code: InvalidArgument[^]*nothing/);
    expect(await sh("python3 deploy.py invalid.yaml", 1)).toMatch(/^INVALID_ARGUMENT: [^]*nothing/);
    expect(await revision()).toBe(before);
  });

  it("reports a container that crashes to Python", async () => {
    expect(await sh("python3 -u deploy.py crash.yaml", 1)).toMatch(/^accepted [^]*code 3[^]*^FAILED_PRECONDITION: /m);
  });

  it("lets Python follow a release and a watch across the death of the leader, which has their streams", async () => {
    const { servers } = await settledStatus();
    const leader = servers.find((server) => server.leader)!;
    const addresses = [leader, ...servers.filter((server) => server !== leader)].map(({ endpoints }) => endpoints.grpc);
    await sh(`export SERVERS="${addresses.join(" ")}"; touch deploy.log watch.log`);
    const slow = `${read("compose.yaml")}    deploy: { replicas: 2, update_config: { monitor: 20s } }\n`;
    writeFileSync(join(folder, "slow.yaml"), slow);
    const before = await revision();

    const watcher = Number(await sh("timeout 300 python3 -u watch.py >watch.log 2>&1 & echo $!"));
    onTestFinished(() => void process.kill(watcher));
    await eventually("the watch is open", () => expect(read("watch.log")).toContain("ADDED"));
    const release = shell("python3 -u deploy.py slow.yaml >deploy.log 2>&1");
    await eventually("the release is accepted", () => expect(read("deploy.log")).toContain("accepted"));
    onTestFinished(async () => void (await triOk("local", "start", leader.name)), 180_000);
    await triOk("local", "kill", leader.name);

    const { code } = await release;
    process.stdout.write(read("deploy.log"));
    expect(code, read("deploy.log")).toBe(0);
    expect(read("deploy.log")).toMatch(
      new RegExp(`^accepted (\\S+)\nlost ${addresses[0]}\n[^]*accepted \\1\nrevision ${before + 1} is running\n$`),
    );
    expect(await revision()).toBe(before + 1);
    await eventually("the watch has resumed", () => expect(read("watch.log")).toMatch(/^lost [^]*DELETED/m));
    const added = read("watch.log").match(/ADDED .*/g)!;
    expect(added).toEqual([...new Set(added)]);
  });

  it("has typed each block of the manual that names this file", expectAllTyped);
});
