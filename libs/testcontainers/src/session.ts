/** The programs that run beside the test: the command line, and the session of services/cli/src/lab/docker. */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runProgram, startProgram, tryProgram } from "@trireme/system";
import { getContainerRuntimeClient } from "testcontainers";
import { findRoot } from "./root.ts";
import type { Timeline } from "./timeline.ts";

/** The container runs while the session locks this file. */
export const LOCK = "/run/session.lock";

/** With a registry in the name, TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX does not apply. */
export const REPOSITORY = "trireme.local/cluster";

export interface Shape {
  readonly servers: number;
  readonly nodes: number;
  readonly offline?: true;
  readonly diskBytes?: number;
}

const program = (bundle: string): string[] => [process.execPath, "--", join(findRoot(), ".build", bundle)];

/** Returns the variables with which the programs use the engine that Testcontainers has detected. */
async function engineVariables(): Promise<NodeJS.ProcessEnv> {
  const { modem } = (await getContainerRuntimeClient()).container.dockerode;
  const { socketPath, host, port } = modem as { socketPath?: string; host?: string; port?: number };
  const scheme = process.platform === "win32" ? "npipe" : "unix";
  const DOCKER_HOST = socketPath ? `${scheme}://${socketPath}` : `tcp://${host}:${port}`;
  return { DOCKER_HOST, DOCKER_CONTEXT: undefined, TRIREME_ROOT: findRoot(), TRIREME_PROGRESS: "plain", NO_COLOR: "1" };
}

/** Builds the image of the driver docker unless the engine has it, and returns its name. */
export async function ensureImage(): Promise<string> {
  const env = { ...process.env, ...(await engineVariables()) };
  return runProgram([...program("docker.mjs"), "image", REPOSITORY], { env, name: "the build of Trireme's image" });
}

/** The running cluster, as this machine sees it. */
export class Session {
  readonly timeline: Timeline;
  readonly #container: string;
  readonly #temporary = mkdtempSync(join(tmpdir(), "trireme-"));
  #variables: NodeJS.ProcessEnv = {};
  #files = { kubeconfig: "", portsFile: "" };
  #child: ChildProcess | undefined;
  #exited: Promise<unknown> | undefined;

  constructor(container: string, timeline: Timeline) {
    this.#container = container;
    this.timeline = timeline;
  }

  get kubeconfig(): string {
    return this.#files.kubeconfig;
  }

  /** Starts the cluster. After a failure, the container is removed. */
  async start(shape: Shape, timeoutMs: number): Promise<void> {
    this.#variables = await engineVariables();
    const logs = this.timeline.directory;
    const request = { ...shape, container: this.#container, lock: LOCK, logs, temporary: this.#temporary };
    const logFile = join(logs, "session.log");
    const log = openSync(logFile, "w");
    // Detached, so that a signal to the test's process group does not prevent the cleanup.
    const child: ChildProcess = startProgram([...program("docker.mjs"), "session", JSON.stringify(request)], {
      detached: true,
      env: this.#environment("own"),
      stdio: ["ignore", log, log, "ipc"],
    });
    closeSync(log);
    this.#child = child;
    this.#exited = once(child, "exit");
    try {
      const signal = AbortSignal.timeout(timeoutMs);
      const [files] = await Promise.race([once(child, "message", { signal }), this.#exited.then(() => [])]);
      if (files === undefined) throw new Error("the cluster did not start");
      this.#files = files as { kubeconfig: string; portsFile: string };
    } catch (thrown) {
      await this.stop();
      const { name, message } = thrown as Error;
      const problem = name === "AbortError" ? `the cluster did not start within ${timeoutMs} ms` : message;
      throw this.timeline.failure(`${problem}\n${readFileSync(logFile, "utf8").trim()}`);
    }
    // A test that omits `stop` still exits.
    child.unref();
    child.channel?.unref();
  }

  /** Saves the logs and removes the container. */
  async stop(): Promise<void> {
    this.#child?.ref();
    if (this.#child?.connected) this.#child.disconnect();
    await this.#exited;
    // The session's process may have crashed.
    await runProgram(["docker", "rm", "--force", "--volumes", this.#container], { env: this.#environment("own") });
    rmSync(this.#temporary, { recursive: true, force: true });
  }

  /** Returns the port on 127.0.0.1 that leads to a published port. */
  localPort(published: number): number | undefined {
    return (JSON.parse(readFileSync(this.#files.portsFile, "utf8")) as Record<string, number>)[published];
  }

  /**
   * Runs `tri` on this machine, and returns its output. The cluster counts as remote, so bind mounts are copied and
   * published ports need not be free on this machine.
   */
  tri(args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
    return this.#run(args, { ...this.#environment("none"), ...variables, KUBECONFIG: this.kubeconfig });
  }

  scrapeConfig(): Promise<string> {
    return this.#run(["cluster", "metrics", "prometheus-config", "--static", "--admin"], this.#environment("own"));
  }

  async #run(args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
    const { code, stdout, stderr } = await tryProgram([...program("cli.mjs"), ...args], { env });
    if (code !== 0) throw this.timeline.failure(`tri ${args.join(" ")} failed:\n${stdout}${stderr}`.trim());
    if (stderr !== "") this.timeline.note(`tri ${args.join(" ")}: ${stderr.trim()}`);
    return stdout;
  }

  /** Hides the user's clusters from the programs. The only local cluster that they find is this one, or none. */
  #environment(clusters: "own" | "none"): NodeJS.ProcessEnv {
    const state = join(this.#temporary, clusters);
    const hidden = { TRIREME_CLUSTER: undefined, TRIREME_DATA_DIR: undefined };
    return { ...process.env, ...this.#variables, ...hidden, XDG_STATE_HOME: state, TRIREME_STATE_DIR: state };
  }
}
