------------------------------ MODULE Election ------------------------------
(***************************************************************************)
(* Liveness of raft/. First anything in RaftScope.tla can happen. Then the *)
(* cluster becomes calm: no member crashes, every message between running  *)
(* members arrives, and election timeouts are longer than that takes. A    *)
(* leader must then emerge, and stay. Syncs are atomic here.               *)
(***************************************************************************)
EXTENDS RaftScope

CONSTANTS LostMax,      \* Members that stop for ever when the calm begins.
          TermsMax,     \* Only keeps the search finite if a rule is off.
          HasTransfer

ElectionRules == {
    "pre-vote",              \* A member campaigns only if a quorum would vote for it (dissertation 9.6).
    "recent-leader",         \* A member that hears from a leader grants no pre-vote (dissertation 4.2.3).
    "reject-stale-leader",   \* A leader is told of a member's later term, and steps down.
    "commit-in-request",     \* A vote request carries the commit index.
    "commit-in-response",    \* A response to a vote request carries the commit index.
    "persist-commit",        \* A change is applied only once its commit is on the disk.
    "removed-leader-resigns",\* ... once the remaining voters know of its removal.
    "removed-leader-is-idle",\* Until then it proposes no further change.
    "leave-joint",           \* Every leader leaves a joint configuration (etcd 12136).
    "transfer-catches-up",   \* The target of a transfer campaigns only when it has the whole log ...
    "transfer-skips-pre-vote"} \* ... and without a pre-vote, which the others would refuse.

VARIABLES isCalm,
          stopped,  \* The members that were lost, or told that they were removed.
          transfer  \* The target of the one leadership transfer, once it is requested.

own == <<isCalm, stopped, transfer>>
Running == Members \ stopped
Peers(m) == ((Voters(Conf(m)) \cup Conf(m).learners) \cap Running) \ {m}
Leaders == {m \in Running : role[m] = "leader"}

\* Applying a change also writes the commit index.
ApplyDurably(m) ==
    /\ \E i \in Changes(mem[m].log) :
           /\ applied[m] < i /\ i <= mem[m].commit /\ LastChange(mem[m].log, i - 1) <= applied[m]
           /\ applied' = [applied EXCEPT ![m] = i]
    /\ disk' = IF On("persist-commit") THEN [disk EXCEPT ![m] = mem[m]] ELSE disk
    /\ UNCHANGED <<mem, writes, role, round, network, committed>>

\* A peer that has applied the removal of m refuses its connection, and m exits.
Dismiss(m) ==
    /\ m \in Founders /\ \E peer \in Running \ {m} : m \notin Voters(Conf(peer)) \cup Conf(peer).learners
    /\ stopped' = stopped \cup {m}
    /\ UNCHANGED <<vars, isCalm, transfer>>

Disorder(m) ==
    /\ Step(m) /\ applied'[m] <= applied[m]
    /\ On("removed-leader-is-idle") /\ role[m] = "leader" /\ m \notin Voters(Conf(m))
           => Changes(mem'[m].log) = Changes(mem[m].log)

BecomeCalm ==
    /\ isCalm' = TRUE
    /\ \E lost \in SUBSET Members :
           /\ Cardinality(lost) <= LostMax
           \* Some member must know a configuration of which a quorum is left.
           /\ lost # {} => \E m \in Running \ lost : IsQuorum(Running \ lost, Conf(m))
           /\ stopped' = stopped \cup lost
    /\ UNCHANGED <<vars, transfer>>

-----------------------------------------------------------------------------
(* What happens without a timeout. *)

HasLeader(m) == \E l \in Leaders : mem[l].term = mem[m].term /\ (m = l \/ m \in Peers(l))
HasWholeLog(m, l) == Acked(m, mem[l].term) = Len(mem[l].log)
KnowsRemoval(l) == {m \in Peers(l) : HasWholeLog(m, l) /\ mem[m].commit >= applied[l]}

LeaderStep(l) ==
    LET term == mem[l].term
        last == Len(mem[l].log)
    IN \/ \E m \in Peers(l) :
              \/ ~HasWholeLog(m, l) /\ Accept(m, term, 0, last)
              \/ HasWholeLog(m, l) /\ LearnCommit(m, mem[l].commit)
              \/ On("reject-stale-leader") /\ mem[m].term > term /\ Follow(l, mem[m].term)
       \/ Commit(l, last)
       \/ /\ On("leave-joint") /\ Conf(l).outgoing # {}
          /\ ProposeChange(l, [Conf(l) EXCEPT !.outgoing = {}])
       \/ /\ On("removed-leader-resigns") /\ l \notin Voters(Conf(l)) /\ IsQuorum(KnowsRemoval(l), Conf(l))
          /\ Follow(l, term)
       \* Check-quorum.
       \/ l \in Voters(Conf(l)) /\ ~IsQuorum(Running, Conf(l)) /\ Follow(l, term)
       \/ /\ transfer \in Peers(l) /\ mem[transfer].term = term /\ On("transfer-skips-pre-vote")
          /\ On("transfer-catches-up") => HasWholeLog(transfer, l)
          /\ Campaign(transfer, term + 1)

CandidateStep(c) ==
    \/ Lead(c)
    \/ \E m \in Peers(c), request \in requests :
           /\ request.from = c /\ request.term = mem[c].term
           /\ c = transfer \/ ~HasLeader(m) \/ ~On("recent-leader")
           /\ Vote(m, request)

Deliver ==
    \E m \in Running :
        \/ ApplyDurably(m)
        \/ role[m] = "leader" /\ LeaderStep(m)
        \/ role[m] = "candidate" /\ CandidateStep(m)

-----------------------------------------------------------------------------
(* Timeouts. One can fire at any member, even beside a leader whose heartbeats it has missed. *)

WouldGrant(m, c) ==
    /\ mem[m].term <= mem[c].term /\ IsUpToDate(Last(mem[c].log), mem[m].log)
    /\ On("recent-leader") => ~HasLeader(m)

Timeout(c) ==
    /\ role[c] # "leader" /\ MayCampaign(c)
    /\ \/ \E m \in Peers(c) :
              \/ mem[m].term > mem[c].term /\ Follow(c, mem[m].term)
              \/ On("commit-in-request") /\ LearnCommit(m, mem[c].commit)
              \/ On("commit-in-response") /\ LearnCommit(c, mem[m].commit)
       \/ /\ On("pre-vote") => IsQuorum({c} \cup {m \in Peers(c) : WouldGrant(m, c)}, Conf(c))
          /\ mem[c].term < TermsMax /\ Campaign(c, mem[c].term + 1)

IsQuiet == ~ENABLED Deliver

Serves(l) ==
    /\ l \in Leaders /\ l \in Voters(Conf(l)) /\ Conf(l).outgoing = {}
    /\ mem[l].commit = Len(mem[l].log) /\ \A m \in Peers(l) : HasWholeLog(m, l) /\ mem[m].term = mem[l].term

\* The leader has just appended an entry that its successor lacks.
RequestTransfer ==
    /\ HasTransfer /\ transfer = None /\ IsQuiet
    /\ \E l \in Leaders : Serves(l) /\ Propose(l) /\ transfer' \in Peers(l) \cap Conf(l).voters
    /\ UNCHANGED <<isCalm, stopped>>

Progress == isCalm /\ (Deliver \/ (IsQuiet /\ \E m \in Running : Timeout(m))) /\ UNCHANGED own

ElectionNext ==
    \/ ~isCalm /\ \E m \in Running : (Disorder(m) \/ ApplyDurably(m)) /\ UNCHANGED own
    \/ ~isCalm /\ (BecomeCalm \/ \E m \in Running : Dismiss(m))
    \/ isCalm /\ RequestTransfer
    \/ Progress

all == <<vars, own>>
ElectionSpec ==
    /\ Init /\ isCalm = FALSE /\ stopped = {} /\ transfer = None
    /\ [][ElectionNext]_all /\ WF_all(Progress)

-----------------------------------------------------------------------------

LeaderEmerges == isCalm ~> \E l \in Members : Serves(l)

LeaderStays ==
    [][\A l \in Members : isCalm /\ transfer' = None /\ Serves(l) /\ IsQuiet => Serves(l)']_all

TransferEnds == transfer # None ~> Serves(transfer)
=============================================================================
