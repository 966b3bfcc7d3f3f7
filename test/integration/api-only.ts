import { startControlPlane } from "@trireme/testcontainers";
import { beforeAll } from "vitest";
import { useKubeconfig } from "../e2e/cluster.ts";

/** Gives a test file a control plane without nodes. kubectl and the API helpers of test/e2e/cluster.ts then use it. */
export function useControlPlane(): void {
  beforeAll(async () => {
    const plane = await startControlPlane();
    useKubeconfig(plane.getKubeconfig());
    return () => plane.stop();
  });
}
