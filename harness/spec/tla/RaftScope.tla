----------------------------- MODULE RaftScope -----------------------------
(***************************************************************************)
(* All behaviours of Raft.tla within the bounds of test/tlc/scopes.ts.     *)
(***************************************************************************)
EXTENDS Raft, TLC

CONSTANTS Candidates,   \* By term: the members that may campaign in it.
          Reached,      \* By term: the members that get its vote requests and entries.
          BusyTerms,    \* The terms whose leaders append more than their empty entry.
          ProposalsMax, \* The most proposals of each such leader.
          Confs,        \* The configurations that a leader may propose.
          ChangesMax,   \* The most membership changes in one log.
          PendingMax,   \* The writes of one member that are not yet durable.
          Features      \* Of "crashes", "snapshots", "reads", "step-downs", "any-order", and
                        \* "commits", without which followers learn only of committed membership changes.

Terms == DOMAIN Candidates
OwnEntries(m) == {i \in 1..Len(mem[m].log) : mem[m].log[i] = Entry(mem[m].term)}

\* Unless entries may come in any order, a leader's changes come before its proposals.
IsMixed == Confs = {} \/ "any-order" \in Features
HasChanged(m) == Changes(mem[m].log) # {}

Step(m) ==
    \/ Sync(m) \/ Lead(m) \/ (On("change-when-applied") /\ Apply(m))
    \/ \E term \in Terms : m \in Candidates[term] /\ Campaign(m, term)
    \/ \E request \in requests : m \in Reached[request.term] /\ Vote(m, request)
    \/ /\ mem[m].term \in BusyTerms
       /\ \/ Cardinality(OwnEntries(m)) <= ProposalsMax /\ (IsMixed \/ HasChanged(m)) /\ Propose(m)
          \/ /\ Cardinality(Changes(mem[m].log)) < ChangesMax /\ (IsMixed \/ Cardinality(OwnEntries(m)) = 1)
             /\ \E conf \in Confs : ProposeChange(m, conf)
    \/ \E term \in {t \in DOMAIN offered : m \in Reached[t]} : \E last \in 1..Len(offered[term].log) :
           \* With the check, every earlier entry that passes it has the same effect.
           \E previous \in IF On("check-previous") THEN {0} ELSE 0..(last - 1) : Accept(m, term, previous, last)
    \/ \E index \in 1..Len(mem[m].log) : Commit(m, index)
    \/ "commits" \in Features /\ \E index \in 1..Len(committed) : LearnCommit(m, index)
    \/ On("change-when-applied") /\ \E index \in Changes(mem[m].log) : LearnCommit(m, index)
    \/ "step-downs" \in Features /\ \E other \in Members : Follow(m, mem[other].term)
    \/ "crashes" \in Features /\ Restart(m)
    \/ "snapshots" \in Features /\ \E index \in 1..Len(committed) : Install(m, index)
    \/ "reads" \in Features /\ (BeginRound(m) \/ \E leader \in Members : ConfirmRound(m, leader))

Next == \E m \in Members : Step(m) /\ Len(writes'[m]) <= PendingMax
Spec == Init /\ [][Next]_vars

\* Omits the parts of a state that have no further effect, so that states which differ only there count once.
View ==
    LET mayWin(m, term) == disk[m].term < term \/ (mem[m].term = term /\ role[m] = "candidate")
        mayVote(term) == \E m \in Members : disk[m].term < term \/ (disk[m].term = term /\ disk[m].vote = None)
        leads(term) == \E m \in Members : role[m] = "leader" /\ mem[m].term = term
    IN <<mem, writes, role, applied, round, offered, committed,
         IF IsSyncAtomic /\ "crashes" \notin Features THEN None ELSE disk,
         {r \in requests : mayVote(r.term) \/ ~On("one-vote")},
         {v \in votes : mayWin(v.to, v.term)},
         [key \in {k \in DOMAIN acked : leads(k[1])} |-> acked[key]]>>

Symmetry == Permutations(Members)
=============================================================================
