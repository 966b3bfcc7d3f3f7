/** Receives a suite's output. */
export type Show = (text: string | Buffer) => void;

/** Stages run in sequence, the lanes of a stage concurrently, and the steps of a lane in sequence. */
export type Stages<T> = readonly (readonly (readonly T[])[])[];

/** Runs all steps. The output of a lane is held back until the lanes before it have ended. `run` must not throw. */
export async function runStages<T, R>(
  stages: Stages<T>,
  run: (step: T, show: Show) => Promise<R>,
  show: Show,
): Promise<R[]> {
  const results: R[] = [];
  for (const lanes of stages) {
    let visible = 0;
    const held = lanes.map((): (string | Buffer)[] => []);
    const running = lanes.map(async (steps, lane) => {
      const showInTurn: Show = (text) => (lane === visible ? show(text) : void held[lane]!.push(text));
      const own: R[] = [];
      for (const step of steps) own.push(await run(step, showInTurn));
      return own;
    });
    for (; visible < lanes.length; visible++) {
      for (const text of held[visible]!) show(text);
      results.push(...(await running[visible]!));
    }
  }
  return results;
}
