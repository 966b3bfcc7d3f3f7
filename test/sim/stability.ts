import { must } from "../guarantees/violation.ts";

/** Voters reject candidates for this long after leader contact: the election timeout minus a margin for clock drift. */
const CONTACT_MS = 700;

/**
 * A leader counts as stable after this much uninterrupted contact. By then, any earlier vote has been delivered or
 * lost.
 */
const STABLE_MS = 6000;

interface Process {
  readonly id: bigint;
  readonly incarnation: number | undefined;
}

/** Uninterrupted contact of one member with one leader. */
interface Contact {
  readonly incarnation: number;
  readonly term: number;
  readonly leader: Process;
  readonly since: number;
  last: number;
}

/**
 * F4, F7, B33: while a majority has contact with its leader, no member starts a new term without a leadership transfer.
 */
export class Stability {
  private readonly contacts = new Map<bigint, Contact>();
  /** Terms whose leader has stepped down, e.g. after losing quorum. */
  private readonly ended = new Set<number>();

  /** Records that a member received a message from a leader whose term is at least its own. */
  leaderContact(id: bigint, incarnation: number, term: number, leader: Process, now: number): void {
    const contact = this.contacts.get(id);
    const continues =
      contact?.incarnation === incarnation &&
      contact.term === term &&
      contact.leader.incarnation === leader.incarnation;
    if (contact !== undefined && continues && now - contact.last <= CONTACT_MS) contact.last = now;
    else this.contacts.set(id, { incarnation, term, leader, since: now, last: now });
  }

  /** Records that the leader of a term stepped down. */
  steppedDown(term: number): void {
    this.ended.add(term);
  }

  /**
   * Checks a campaign that was not requested by a leadership transfer. `incarnationOf` returns undefined for members that are
   * down.
   */
  campaignStarted(
    { id, term, voters }: { readonly id: bigint; readonly term: number; readonly voters: readonly bigint[] },
    leaderOf: (term: number) => bigint | undefined,
    incarnationOf: (id: bigint) => number | undefined,
    now: number,
  ): void {
    const stable = new Set<bigint>();
    for (const voter of voters) {
      const contact = this.contacts.get(voter);
      if (voter === id || contact === undefined || contact.incarnation !== incarnationOf(voter)) continue;
      if (now - contact.last > CONTACT_MS || now - contact.since < STABLE_MS) continue;
      // Ignore contact with a leader that has since exited: members campaign early if it refuses connections.
      if (contact.leader.incarnation === undefined || contact.leader.incarnation !== incarnationOf(contact.leader.id))
        continue;
      stable.add(voter);
      // The leader counts as well, unless it has stepped down since.
      const leader = this.ended.has(contact.term) ? undefined : leaderOf(contact.term);
      if (leader !== undefined && leader !== id && voters.includes(leader)) stable.add(leader);
    }
    const count = `${stable.size} of ${voters.length}`;
    must(
      stable.size <= voters.length / 2,
      `F7: ${id.toString(16)} starts term ${term + 1} while ${count} voters have contact with their leader`,
    );
  }
}
