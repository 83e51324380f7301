/** What each checker demands, for the reader of a report. */

/** A violation is labelled with what went wrong, where the checker's name would claim the opposite. */
export function titleOf(checker: string): string {
  return checker === 'linearizable' ? 'not linearizable' : checker
}

export const rules: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'commit rule':
      'A leader may commit an entry only if a majority has it on disk and the entry is from its own term. An entry of an earlier term can still be overwritten by another leader even if a majority has it, so it is committed only together with a later entry (Raft paper, 5.4.2 and Figure 8).',
    'read index':
      'A read must include every entry that was committed before it began. A leader may therefore allow a read only after it has committed in its own term and a majority has confirmed that it still leads (Raft dissertation, 6.4).',
    'election safety':
      'A term has at most one leader. Each member votes at most once per term, and a leader needs the votes of a majority (Raft paper, 5.2).',
    'leader completeness':
      'A leader has every committed entry. A member therefore votes only for a candidate whose log is at least as up to date as its own (Raft paper, 5.4.1).',
    'leader append-only': 'A leader never removes or overwrites an entry of its own log (Raft paper, 5.3).',
    'log matching':
      'Two logs that have an entry with the same index and term are equal up to that entry (Raft paper, 5.3).',
    'state machine safety':
      'All members apply the same entry at each index, and only a committed one (Raft paper, 5.4.3).',
    durability:
      'A term, a vote or an entry is on disk before another member is told of it, and is still there after a restart (Raft paper, Figure 2).',
    monotonicity: 'The term, the commit index and the applied index of a running member never decrease.',
    acknowledgements:
      'A follower acknowledges only entries that match the log of its leader, and a leader counts only what was acknowledged.',
    membership:
      'The membership changes one step at a time, only after the leader has committed in its own term, and only voters campaign (Raft dissertation, 4.1 to 4.3).',
    'members agree': 'Members that have applied the same entries have the same data and the same membership.',
    'stable leader':
      'A leader that reaches a majority is not deposed by a member that cannot (Raft dissertation, 4.2.3 and 9.6).',
    specification: 'Every step of a member is one that the TLA+ specification of Raft allows.',
    liveness: 'Once the faults have ended, the cluster recovers and finishes its work.',
    linearizable:
      'Each operation must appear to take effect at one moment between its call and its return, in an order that a single copy of the data could have produced.',
    witness:
      'Every response agrees with the sequence of revisions that watches have reported, and with real time.',
    'lost-writes': 'A write that was acknowledged is found by every read that begins later.',
    watches: 'A watch delivers every change of its keys exactly once, in the order of revisions.',
    leases: 'A lease and its keys end together, and not before its time to live has passed.',
    'list-append':
      'Transactions are serializable in an order that agrees with real time, so their dependencies have no cycle.',
    'one lease holder': 'At any time, only one scheduler and one controller-manager can write.',
    fencing: "A leader's write is refused once a later term of its Lease has begun.",
  }),
)
