interface Timed {
  readonly at: number;
  /** Orders events of the same time. Without it, their order is unspecified. */
  readonly sequence?: number;
}

/** A binary heap, ordered by time, then by sequence number. */
export class EventQueue<E extends Timed> {
  private readonly heap: E[] = [];

  peek(): E | undefined {
    return this.heap[0];
  }

  push(event: E): void {
    const { heap } = this;
    let at = heap.push(event) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!before(event, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
  }

  pop(): void {
    const { heap } = this;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child += 1;
      if (!before(heap[child]!, last)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
  }
}

function before(a: Timed, b: Timed): boolean {
  return a.at < b.at || (a.at === b.at && (a.sequence ?? 0) < (b.sequence ?? 0));
}
