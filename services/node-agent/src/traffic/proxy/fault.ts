import type { EndpointSlice, KubeObject, Service } from "@trireme/api";
import { ENDPOINTSLICES, SERVICES, apiVersionOf } from "@trireme/api";
import type { EventRecorder } from "@trireme/controller";

/** Reports that the proxy is ignoring an invalid field of a Service or EndpointSlice. */
export type Report = (object: Service | EndpointSlice, reason: string, message: string) => void;

/** Caps on faults reported per update, since users can create arbitrarily many. */
const MAX_FAULTS_OF_OBJECT = 3;
const MAX_FAULTS = 1000;

/** Emits one Warning event per fault, and does not repeat it while the fault persists. */
export class FaultEvents {
  private readonly events: Pick<EventRecorder, "warning">;
  private reported = new Set<string>();
  private current = new Map<string, () => void>();
  private counts = new Map<object, number>();

  constructor(events: Pick<EventRecorder, "warning">) {
    this.events = events;
  }

  readonly report: Report = (object, reason, message) => {
    const { uid, namespace, name } = object.metadata;
    const key = [uid ?? `${namespace}/${name}`, reason, message].join("\n");
    const count = this.counts.get(object) ?? 0;
    if (this.current.size >= MAX_FAULTS || count >= MAX_FAULTS_OF_OBJECT || this.current.has(key)) return;
    this.counts.set(object, count + 1);
    this.current.set(key, () => this.events.warning(withKind(object), reason, message));
  };

  /** Emits events for faults that are new since the previous update. Call after each update. */
  flush(): void {
    for (const [key, write] of this.current) if (!this.reported.has(key)) write();
    this.reported = new Set(this.current.keys());
    this.current = new Map();
    this.counts = new Map();
  }
}

/** Sets `apiVersion` and `kind`, which list items omit but events require. */
function withKind(object: Service | EndpointSlice): KubeObject {
  const resource = "addressType" in object ? ENDPOINTSLICES : SERVICES;
  return { ...object, apiVersion: apiVersionOf(resource), kind: resource.kind };
}
