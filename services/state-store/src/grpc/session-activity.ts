/** A session is active for this long after its latest request. */
const ACTIVE_MS = 100;

interface Activity {
  readonly inFlight: number;
  /** The time of the latest request, from `performance.now()`. */
  readonly requestedAt: number;
}

/** The open sessions, by the address and port of their client. */
export class SessionActivity {
  private readonly sessions = new Map<string, Activity>();

  /** Tracks a session until the returned function is called. */
  add(peer: string, session: Activity): () => void {
    this.sessions.set(peer, session);
    return () => void (this.sessions.get(peer) === session && this.sessions.delete(peer));
  }

  /** Whether a connection has a session, and no recent request of it can be waiting for watch events. */
  isIdle(peer: string): boolean {
    const session = this.sessions.get(peer);
    return session?.inFlight === 0 && performance.now() - session.requestedAt >= ACTIVE_MS;
  }
}
