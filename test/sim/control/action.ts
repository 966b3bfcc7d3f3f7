import type { ApiClient } from "@trireme/client";
import type { SimulatedCluster } from "@trireme/simulator";
import type { Counted } from "./profiles.ts";
import type { State } from "./state.ts";

/** The context in which a simulated user's actions run. */
export interface User {
  readonly cluster: SimulatedCluster;
  readonly client: ApiClient;
  readonly state: () => State;
  readonly sleep: (ms: number) => Promise<void>;
  readonly count: (what: Counted) => void;
  /** Ends the run with an error of background work. */
  readonly fail: (thrown: unknown) => void;
}

/** An action whose end state does not depend on timing. */
export interface Action {
  readonly name: string;
  /** See `Commit.isOrderly`. */
  readonly isOrderly?: boolean;
  /** Whether the action needs a round of its own. */
  readonly isExclusive?: boolean;
  run(user: User): Promise<unknown>;
}
