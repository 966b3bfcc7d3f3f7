import type { Pod } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { BACKUP_HOOKS, hookCommand } from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import { VolumeError } from "./volume-error.ts";

const TIMEOUT_SECONDS = 600;
const MAX_OUTPUT_BYTES = 1024;

/** Runs pods' pre- and post-backup hooks. */
export class BackupHooks {
  private readonly cri: Pick<Cri, "execSync">;
  private readonly index: Pick<RuntimeIndex, "readPod">;

  constructor(cri: Pick<Cri, "execSync">, index: Pick<RuntimeIndex, "readPod">) {
    this.cri = cri;
    this.index = index;
  }

  /**
   * Runs the pre-hooks, `save`, and then the post-hooks. If a pre-hook fails, skips `save` and rejects. Post-hooks
   * always run, because they may resume a paused application; their errors go to `onPostFailure`.
   */
  async around(pods: readonly Pod[], save: () => Promise<void>, onPostFailure: (error: Error) => void): Promise<void> {
    try {
      for (const pod of pods) await this.run(pod, "pre");
      await save();
    } finally {
      await this.after(pods, onPostFailure);
    }
  }

  async after(pods: readonly Pod[], onFailure: (error: Error) => void): Promise<void> {
    for (const pod of pods) await this.run(pod, "post").catch((error: unknown) => onFailure(errorFrom(error)));
  }

  private async run(pod: Pod, when: "pre" | "post"): Promise<void> {
    const { annotations, name: podName, uid = "" } = pod.metadata;
    const text = annotations?.[BACKUP_HOOKS[when]];
    if (text === undefined) return;
    const name = annotations?.[BACKUP_HOOKS.container] ?? pod.spec.containers[0]?.name;
    const container = (await this.index.readPod(uid))?.containers.find((one) => one.name === name);
    const failed = (reason: string): VolumeError => {
      const message = `${BACKUP_HOOKS[when]} of pod "${podName}" failed: ${reason}`;
      return new VolumeError(claimNamesOf(pod), new TriremeError("InternalError", message, { reason: "HookFailed" }));
    };
    if (container?.state !== "running") throw failed(`container "${name}" is not running`);
    const { exitCode, stdout, stderr } = await this.cri
      .execSync(container.id, hookCommand(text), TIMEOUT_SECONDS)
      .catch((error: unknown) => {
        throw failed(errorFrom(error).message);
      });
    if (exitCode === 0) return;
    const output = Buffer.concat([stderr, stdout]).subarray(0, MAX_OUTPUT_BYTES).toString().trim();
    throw failed(`exit code ${exitCode}: ${output}`);
  }
}
