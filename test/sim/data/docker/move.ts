import { NAMESPACES, PERSISTENTVOLUMECLAIMS, PODS, podSpecOf } from "@trireme/api";
import { TriremeError, ignoring, pollUntil, retryUntil, sleep } from "@trireme/base";
import { COPY_LABEL } from "@trireme/contracts";
import { requestName } from "@trireme/operations";
import { listMembers } from "@trireme/release";
import { removeServices } from "../../../../services/cli/src/projects/project/remove.ts";
import type { Progress } from "../../../../services/cli/src/shared/progress.ts";
import { pick } from "../../control/scenario.ts";
import { violation } from "../ledger.ts";
import type { Process } from "../machine/machine.ts";
import { isServed, settle } from "../oracle.ts";
import { type Project, claimsOf, generateDockerProject } from "../projects.ts";
import { ADMIN, PATIENT, type World } from "../world.ts";
import { copyScripts } from "./copy-scripts.ts";
import { Engine } from "./engine.ts";
import { SIGNALS } from "./terminal.ts";
import { up } from "./up.ts";

/** The troubles of the first commands. Later ones meet only the faults of the round. */
const TROUBLES = ["none", "interrupt", "interrupt", "kill", "kill", "start", "start", "broken link"] as const;
const TROUBLED_COMMANDS = 3;
/** About the number of writes that a move sends. */
const WRITES = 25;

type Trouble = (typeof TROUBLES)[number];
type Outcome = "succeeded" | "killed" | "needs a choice" | "failed";

/** A user who moves a new project from Docker, repeats `tri up` until it succeeds, and then deletes the project. */
export class DockerMove {
  private readonly world: World;
  private readonly project: Project;
  private readonly claims: readonly string[];
  private readonly engine: Engine;
  /** Whether the user has been told, or has chosen, that Docker's data counts. */
  private hasReturned = false;

  constructor(world: World) {
    const project = generateDockerProject(world.context.prng, requestName("site"));
    this.world = world;
    this.project = project;
    this.claims = project.services.flatMap((service) => claimsOf(project, service));
    this.engine = new Engine(world.context, project, (container) => world.applications.run(container));
    // With a remote engine, all data comes from the mounts of the containers.
    process.env["DOCKER_HOST"] = "ssh://docker";
  }

  async run(begin: (steps: number) => void): Promise<void> {
    const { claims, engine, project, world } = this;
    const { client, context, ledger, servers } = world;
    if (world.lost !== undefined) await settle(world);
    engine.start();
    await sleep(2000);
    // Then `tri up` only copies.
    if (context.prng.int(0, 3) === 0) engine.stopForGood();
    begin(20 + 10 * claims.length);
    for (let commands = 0, outcome: Outcome | undefined; outcome !== "succeeded"; commands++) {
      if (outcome !== undefined) await sleep(context.prng.int(1000, 15_000));
      // The user chooses the side on which the site has run last.
      const isChoice = outcome === "needs a choice";
      if (isChoice && ledger.last.get(claims[0]!)!.machine === engine.machine) this.returnToDocker();
      const keepsData = isChoice && !this.hasReturned;
      if (this.hasReturned) await this.down(isChoice);
      outcome = await this.up(commands < TROUBLED_COMMANDS ? pick(context.prng, TROUBLES) : "none", keepsData);
    }
    engine.reboot();
    if (engine.running.length > 0) throw violation("one writer", `Docker runs ${project.name} after its move`);
    await pollUntil(() => claims.every((claim) => isServed(world, claim)), PATIENT);
    await retryUntil(() => client.resource(NAMESPACES).delete(project.name), PATIENT);
    const pods = () => servers.objects(PODS, project.name);
    await pollUntil(() => pods().every(({ metadata }) => metadata.deletionTimestamp), PATIENT);
  }

  private returnToDocker(): void {
    this.hasReturned = true;
    for (const claim of this.claims) this.world.ledger.returnTo(claim, this.engine.machine);
  }

  /** `tri down`, if the last command has left services or the user gives up the cluster's data. */
  private async down(deletesVolumes: boolean): Promise<void> {
    const { client, context, ledger, servers } = this.world;
    const { name } = this.project;
    const remove = async (): Promise<void> => {
      const isDeployed = (await listMembers(client, name)).some(podSpecOf);
      if (isDeployed || deletesVolumes) context.note(`USER: tri down${deletesVolumes ? " --volumes" : ""}`);
      await removeServices(client, name, []);
      if (!deletesVolumes) return;
      // The model of a copy's pod does not end by itself.
      for (const { metadata } of servers.objects(PODS, name).filter((pod) => pod.metadata.labels?.[COPY_LABEL]))
        await ignoring("NotFound", client.resource(PODS, name).delete(metadata.name));
      for (const { metadata } of servers.objects(PERSISTENTVOLUMECLAIMS, name))
        await ignoring("NotFound", client.resource(PERSISTENTVOLUMECLAIMS, name).delete(metadata.name));
      await pollUntil(() => servers.objects(PERSISTENTVOLUMECLAIMS, name).length === 0, PATIENT);
    };
    await retryUntil(remove, { ...PATIENT, retryIf: () => true });
    this.hasReturned = false;
    for (const claim of this.claims) ledger.sole.delete(claim);
  }

  /** Runs `tri up` in a process of its own. */
  private async up(trouble: Trouble, keepsData: boolean): Promise<Outcome> {
    const { engine, project, world } = this;
    const { count, note, prng } = world.context;
    const command = engine.machine.spawn("tri");
    // An earlier command that was killed has left its listener.
    process.removeAllListeners(SIGNALS[0]);
    const client = world.servers.connect(command, ADMIN);
    const ended = Promise.withResolvers<Outcome>();
    const isMove = engine.running.length > 0;
    const onScript = (isTransfer: boolean): void => {
      // No command can notice a start after its last check. Only a move has one after the transfers.
      const isDue = isMove ? prng.int(0, 3) === 0 : isTransfer;
      if (trouble !== "start" || !isDue || engine.running.length > 0) return;
      note("FAULT: someone starts the Docker containers");
      count("Docker starts during a copy");
      engine.start();
    };
    const print = (text: string): void => {
      engine.machine.note(text);
      if (text.endsWith("returning to the Docker containers")) this.returnToDocker();
    };
    const progress = { note: print, tick() {} } as Progress;
    engine.probed.clear();
    engine.failureRate = trouble === "broken link" ? 0.15 : 0;
    engine.machine.tools.set("exec", copyScripts(world, engine, onScript));
    note(`USER: tri up${keepsData ? " --no-import" : ""}`);
    command.run(async () => {
      try {
        await up(client, project, { progress, import: !keepsData });
        ended.resolve("succeeded");
      } catch (thrown) {
        if (!(thrown instanceof TriremeError)) throw thrown;
        note(`USER: tri up has failed: ${thrown.message}`);
        ended.resolve(thrown.message.includes("either may be newer") ? "needs a choice" : "failed");
      }
    });
    if (trouble === "interrupt" || trouble === "kill")
      void this.signal(command, trouble, () => ended.resolve("killed"));
    const outcome = await ended.promise;
    command.isAlive = false;
    if (outcome === "failed" && this.hasReturned && engine.running.length < project.services.length)
      throw violation("all that fits runs", `the move of ${project.name} has failed, and Docker does not run it again`);
    return outcome;
  }

  /** Signals the command when it sends one of its writes. An interrupt without a listener ends it too. */
  private async signal(command: Process, trouble: Trouble, kill: () => void): Promise<void> {
    const { context, servers } = this.world;
    for (let left = context.prng.int(1, WRITES); left > 0; left--) await servers.nextWriteOf(command.machine);
    if (!command.isAlive) return;
    context.note(`FAULT: ${trouble} of tri`);
    context.count("commands ended early");
    if (trouble === "interrupt" && process.listenerCount(SIGNALS[0]) > 0) command.defer(() => process.emit(SIGNALS[0]));
    else kill();
  }
}
