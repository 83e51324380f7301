/** What each checker demands, for the reader of a report. The rule of a component is in its invariant. */
import { invariants } from '../checkers/invariants/catalog.ts'

/** The title of a violation. The checker's name `linearizable` would claim the opposite of what happened. */
export function violationTitleOf(checker: string): string {
  return checker === 'linearizable' ? 'not linearizable' : checker
}

/** If a wait timed out because `component` had work left, that component's rule replaces the checker's. */
export function ruleOf(checker: string, component: string = checker): string | undefined {
  return invariants[component]?.rule ?? rules.get(checker)
}

const rules: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'commit rule':
      'A leader may commit an entry only if a majority has it on disk and the entry is from its own term. An entry of an earlier term can still be overwritten by another leader even if a majority has it, so it is committed only together with a later entry (Raft paper, 5.4.2 and Figure 8).',
    'network policies':
      'No container starts before its node enforces every NetworkPolicy that selects its pod and is older than the pod.',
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
    'unexpected-values': 'A read returns only values that a client has written.',
    watches: 'A watch delivers every change of its keys exactly once, in the order of revisions.',
    leases: 'A lease and its keys end together, and not before its time to live has passed.',
    'list-append':
      'Transactions are serializable in an order that agrees with real time, so their dependencies have no cycle.',
    'one lease holder': 'At any time, only one scheduler and one controller-manager can write.',
    fencing: "A leader's write is refused once a later term of its Lease has begun.",
    recovery: 'Once the faults have ended, the application becomes ready, accepts writes and can be read.',
    'failed-requests': 'During a step, no more requests fail than its limit allows.',
    outage: 'During a step, no client goes without a success for longer than its limit allows.',
    'stuck-step': 'A step ends: the old pods are gone, the new ones are ready, and the clients succeed.',
    divergence: 'Once the faults have ended, all replicas come to have the same writes.',
    'object identity':
      'An object keeps its uid, creation time and deletionTimestamp, its generation never falls, and its successor gets a new uid.',
    'single binding': 'A pod that is bound to a node stays on that node.',
    allocations:
      'A Service has the cluster IP and node ports that its type needs, and shares none with another.',
    'namespace admission': 'Objects are created only in an active namespace.',
    quota: 'The objects of a namespace stay within its ResourceQuota, and each is charged to it.',
    'disruption budgets': 'The eviction of a ready pod is charged to its PodDisruptionBudget.',
    preconditions:
      "A component's write names the uid or resourceVersion of its object, so that it cannot hit a successor with the same name.",
    decisions:
      'An irreversible action belongs to a reconcile, and uses data that is no older than that reconcile.',
    restart: 'Once the cluster has converged, a restarted component finds nothing to change.',
    'own writes': 'A kubelet never bases an update on a version that it has itself replaced.',
    'hot loop': 'A controller does not repeat a request without pause.',
    'logged errors': 'A component logs an error only for something that should never happen.',
    'volume data': 'The data of a volume is not deleted while it is wanted.',
    'API reads': 'A get returns a state that the object had, no older than the request allows.',
    'API lists': 'All pages of a list show one revision, no older than the request allows.',
    'API watches':
      'A watch delivers each change exactly once and in order, and a bookmark never precedes one.',
    'API writes':
      'Each change is the effect of one request whose preconditions held, and a refused request has no effect.',
    informers: "An informer's cache converges on the stored objects.",
    containers:
      "A container starts only when its pod's spec and NetworkPolicies allow it, and a pod is reported as ended only after its containers have exited.",
  }),
)
