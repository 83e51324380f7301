-------------------------------- MODULE Raft --------------------------------
(***************************************************************************)
(* The Raft of raft/: elections, replication, asynchronous syncs, crashes, *)
(* snapshots, learners, joint consensus and ReadIndex. Section numbers     *)
(* refer to the Raft paper. Election.tla adds what decides when a member   *)
(* campaigns: pre-vote, the recent-leader rule and leadership transfer.    *)
(*                                                                         *)
(* There is no queue of messages. A member may act at any time on anything *)
(* that another has ever been allowed to send, which covers loss, delay,   *)
(* duplication and reordering with far fewer states.                       *)
(*                                                                         *)
(*   an action changes mem -> its image joins `writes` -> Sync moves it to *)
(*   disk, and releases its vote request, vote or acknowledgement          *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS Members,
          Founders,     \* The voters of the first configuration.
          None,
          IsSyncAtomic, \* Each write is durable at once. This allows larger scopes.
          Off           \* The rules that are switched off.

Rules == {
    "one-vote",             \* A member votes once in a term (5.2).
    "vote-for-newer-log",   \* ... and only for a log that is at least as up to date (5.4.1).
    "compare-terms-first",  \* ... where a later last term beats a longer log (5.4.1).
    "refuse-old-term",      \* A member takes no entries from the leader of an earlier term (5.1).
    "check-previous",       \* An append must match the entry before it (5.3).
    "cut-only-conflicts",   \* A late append removes no entry that matches (5.3).
    "commit-own-term",      \* Only entries of the leader's term are committed by counting (Figure 8).
    "commit-verified",      \* A follower commits only entries that it knows to match (5.3).
    "sync-before-request",  \* A candidate asks for votes only when its own vote and log are durable.
    "sync-before-vote",     \* A vote is sent only when it is durable.
    "sync-before-ack",      \* An entry is acknowledged only when it is durable ...
    "leader-syncs-too",     \* ... and that includes the leader's own copy (etcd 14370).
    "snapshot-keeps-log",   \* A snapshot does not replace a log that has its last entry (7).
    "change-when-applied",  \* A configuration takes effect when it is applied, not appended.
    "one-change",           \* At most one change is not yet applied (camunda 60086).
    "change-after-commit",  \* A leader first commits an entry of its term (Ongaro's erratum).
    "joint-consensus",      \* Several voters change only through a joint configuration (raft#372) ...
    "both-majorities",      \* ... in which the old and the new voters must each agree (6).
    "apply-before-campaign",\* A member with a committed change applies it before it campaigns.
    "commit-with-change",   \* A change reaches a disk together with the commit of the one before.
    "learners-do-not-count",\* A learner is part of no quorum.
    "read-after-commit",    \* A leader serves no read until it has committed in its term (etcd 7331).
    "read-quorum",          \* A quorum confirms the leader before each read ...
    "fresh-read-round"}     \* ... in response to a heartbeat that is younger than the read (etcd 20418).

On(rule) == rule \notin Off

VARIABLES mem,       \* Each member's term, vote, log and commit index.
          writes,    \* The images of mem that are on their way to the disk, oldest first.
          disk,
          role,
          applied,   \* The index of the last membership change that the member has applied.
          round,     \* A leader's read round.
          requests,  \* The vote requests that were sent.
          votes,     \* The votes that were sent.
          offered,   \* By term: the log of its leader, any part of which may have been sent.
          acked,     \* By term and member: the highest acknowledgement that the disk no longer shows.
          committed  \* History: the longest log that a leader has committed.

network == <<requests, votes, offered, acked>>
vars == <<mem, writes, disk, role, applied, round, network, committed>>

Max(a, b) == IF a > b THEN a ELSE b
Prefix(log, n) == SubSeq(log, 1, n)
TermAt(log, i) == IF i = 0 THEN 0 ELSE log[i].term
IsPrefix(a, b) == Len(a) <= Len(b) /\ a = Prefix(b, Len(a))
\* The check of 5.3, which compares one term.
Matches(a, b, i) == i <= Len(a) /\ i <= Len(b) /\ TermAt(a, i) = TermAt(b, i)
Last(log) == [index |-> Len(log), term |-> TermAt(log, Len(log))]
Entry(term) == [term |-> term, change |-> None]
Put(f, key, value) == [k \in DOMAIN f \cup {key} |-> IF k = key THEN value ELSE f[k]]

-----------------------------------------------------------------------------
(* Configurations. `outgoing` is not empty during joint consensus. *)

FirstConf == [voters |-> Founders, outgoing |-> {}, learners |-> {}]
Changes(log) == {i \in 1..Len(log) : log[i].change # None}
LastChange(log, n) ==
    LET found == {i \in Changes(log) : i <= n}
    IN IF found = {} THEN 0 ELSE CHOOSE i \in found : \A j \in found : j <= i

Conf(m) ==
    LET log == mem[m].log
        i == IF On("change-when-applied") THEN applied[m] ELSE LastChange(log, Len(log))
    IN IF i = 0 THEN FirstConf ELSE log[i].change.conf

Voters(conf) == conf.voters \cup conf.outgoing
IsMajority(group, of) == 2 * Cardinality(group \cap of) > Cardinality(of)

IsQuorum(group, conf) ==
    /\ IsMajority(group, IF On("learners-do-not-count") THEN conf.voters ELSE conf.voters \cup conf.learners)
    /\ conf.outgoing # {} /\ On("both-majorities") => IsMajority(group, conf.outgoing)

MayFollow(new, old) ==
    LET differing == (new.voters \ old.voters) \cup (old.voters \ new.voters)
    IN /\ new.voters # {} /\ new.voters \cap new.learners = {}
       /\ IF old.outgoing # {} THEN new = [old EXCEPT !.outgoing = {}]
          ELSE IF new.outgoing # {} THEN new.outgoing = old.voters
          ELSE On("joint-consensus") => Cardinality(differing) <= 1

-----------------------------------------------------------------------------
(* The disk, and what may be sent once it holds an image. *)

\* How much of the log of the term's leader an image has.
Stored(image, term) ==
    IF image.term # term \/ term \notin DOMAIN offered THEN 0
    ELSE LET n == IF Len(image.log) < Len(offered[term].log) THEN Len(image.log) ELSE Len(offered[term].log)
         IN n - (CHOOSE k \in 0..n : Matches(image.log, offered[term].log, n - k))

\* The highest index that the leader of the term may have heard from m.
Acked(m, term) ==
    LET isEarly == ~On(IF offered[term].leader = m THEN "leader-syncs-too" ELSE "sync-before-ack")
        earlier == IF <<term, m>> \in DOMAIN acked THEN acked[term, m] ELSE 0
    IN Max(earlier, Stored(IF isEarly THEN mem[m] ELSE disk[m], term))

\* Remembers what m could acknowledge with `old`, if `new` no longer shows it.
Retire(m, old, new) ==
    LET term == old.term
    IN IF Stored(old, term) > Stored(new, term) THEN Put(acked, <<term, m>>, Acked(m, term)) ELSE acked

\* Sends the messages that `new` adds to `old`, each only if `isDue` is true for the message's rule.
Publish(m, old, new, isDue(_)) ==
    LET isNew == new.vote # None /\ <<new.term, new.vote>> # <<old.term, old.vote>>
    IN /\ requests' = IF isNew /\ new.vote = m /\ isDue("sync-before-request")
                      THEN requests \cup {[from |-> m, term |-> new.term, last |-> Last(new.log)]}
                      ELSE requests
       /\ votes' = IF isNew /\ isDue("sync-before-vote")
                   THEN votes \cup {[from |-> m, to |-> new.vote, term |-> new.term]}
                   ELSE votes

\* Changes the memory of m. A new commit index alone is not worth a write.
Write(m, new) ==
    /\ mem' = [mem EXCEPT ![m] = new]
    /\ IF [new EXCEPT !.commit = 0] = [mem[m] EXCEPT !.commit = 0]
       THEN UNCHANGED <<writes, disk, requests, votes, acked>>
       ELSE IF IsSyncAtomic
       THEN /\ disk' = [disk EXCEPT ![m] = new]
            /\ Publish(m, mem[m], new, LAMBDA rule : TRUE)
            /\ acked' = Retire(m, mem[m], new)
            /\ UNCHANGED writes
       ELSE /\ writes' = [writes EXCEPT ![m] = Append(@, new)]
            /\ Publish(m, mem[m], new, LAMBDA rule : ~On(rule))
            /\ UNCHANGED <<disk, acked>>

Sync(m) ==
    /\ writes[m] # <<>>
    /\ LET new == Head(writes[m])
       IN /\ disk' = [disk EXCEPT ![m] = new]
          /\ Publish(m, disk[m], new, On)
          /\ acked' = Retire(m, disk[m], new)
    /\ writes' = [writes EXCEPT ![m] = Tail(@)]
    /\ UNCHANGED <<mem, role, applied, round, offered, committed>>

Become(m, newRole) == role' = [role EXCEPT ![m] = newRole] /\ round' = [round EXCEPT ![m] = None]

\* A crash and a restart. The member applies its changes again.
Restart(m) ==
    /\ mem' = [mem EXCEPT ![m] = disk[m]]
    /\ writes' = [writes EXCEPT ![m] = <<>>]
    /\ applied' = [applied EXCEPT ![m] = 0]
    /\ acked' = IF Off \cap {"sync-before-ack", "leader-syncs-too"} = {} THEN acked ELSE Retire(m, mem[m], disk[m])
    /\ Become(m, "follower")
    /\ UNCHANGED <<disk, requests, votes, offered, committed>>

-----------------------------------------------------------------------------
(* Elections. *)

InTerm(image, term) == IF term > image.term THEN [image EXCEPT !.term = term, !.vote = None] ELSE image

\* Any message can carry a later term. A leader may also step down in its own term, for any reason.
Follow(m, term) ==
    /\ term >= mem[m].term
    /\ Write(m, InTerm(mem[m], term))
    /\ Become(m, "follower")
    /\ UNCHANGED <<applied, offered, committed>>

MayCampaign(m) ==
    /\ m \in Voters(Conf(m))
    /\ On("apply-before-campaign") /\ On("change-when-applied")
           => LastChange(mem[m].log, mem[m].commit) <= applied[m]

\* This action, Vote, Accept and ConfirmRound include any Follow that would come before them.
Campaign(m, term) ==
    /\ MayCampaign(m) /\ term > mem[m].term
    /\ Write(m, [mem[m] EXCEPT !.term = term, !.vote = m])
    /\ Become(m, "candidate")
    /\ UNCHANGED <<applied, offered, committed>>

IsUpToDate(last, log) ==
    \/ ~On("vote-for-newer-log")
    \/ IF On("compare-terms-first") /\ last.term # Last(log).term
       THEN last.term > Last(log).term
       ELSE last.index >= Len(log)

\* Anyone votes, because only the candidate can know who counts.
Vote(m, request) ==
    LET image == InTerm(mem[m], request.term)
    IN /\ request \in requests /\ request.from # m /\ request.term = image.term
       /\ On("one-vote") => image.vote = None
       /\ IsUpToDate(request.last, image.log)
       /\ Write(m, [image EXCEPT !.vote = request.from])
       /\ Become(m, "follower")
       /\ UNCHANGED <<applied, offered, committed>>

Extend(m, entry) ==
    LET log == Append(mem[m].log, entry)
    IN /\ Write(m, [mem[m] EXCEPT !.log = log])
       /\ offered' = Put(offered, mem[m].term, [leader |-> m, log |-> log])

HasWon(m) ==
    /\ role[m] = "candidate"
    /\ IsQuorum({v \in Members : [from |-> v, to |-> m, term |-> mem[m].term] \in votes}, Conf(m))

\* The empty entry commits those of earlier terms (8).
Lead(m) ==
    /\ HasWon(m)
    /\ Extend(m, Entry(mem[m].term))
    /\ Become(m, "leader")
    /\ UNCHANGED <<applied, committed>>

-----------------------------------------------------------------------------
(* Replication. *)

HasCommittedInTerm(m) == TermAt(mem[m].log, mem[m].commit) = mem[m].term

Propose(m) ==
    /\ role[m] = "leader"
    /\ Extend(m, Entry(mem[m].term))
    /\ UNCHANGED <<role, applied, round, committed>>

\* Every append that carries the entry also carries a commit index of at least `floor`.
ProposeChange(m, conf) ==
    LET log == mem[m].log
        known == IF On("change-when-applied") THEN applied[m] ELSE mem[m].commit
        previous == LastChange(log, Len(log))
    IN /\ role[m] = "leader"
       /\ On("one-change") => previous <= known
       /\ On("change-after-commit") => HasCommittedInTerm(m)
       /\ MayFollow(conf, IF previous = 0 THEN FirstConf ELSE log[previous].change.conf)
       /\ Extend(m, [term |-> mem[m].term,
                     change |-> [conf |-> conf, floor |-> LastChange(log, mem[m].commit)]])
       /\ UNCHANGED <<role, applied, round, committed>>

\* Entries previous+1..last of the leader of the term.
Accept(m, term, previous, last) ==
    LET image == InTerm(mem[m], term)
        source == offered[term].log
        isKnown == On("cut-only-conflicts") /\ Matches(image.log, source, last)
        log == IF isKnown THEN image.log ELSE Prefix(image.log, previous) \o SubSeq(source, previous + 1, last)
        change == LastChange(source, last)
        floor == IF change = 0 \/ ~On("commit-with-change") THEN 0 ELSE source[change].change.floor
    IN /\ term \in DOMAIN offered /\ offered[term].leader # m
       /\ previous <= last /\ last <= Len(source) /\ previous <= Len(image.log)
       /\ On("refuse-old-term") => term = image.term
       /\ On("check-previous") => Matches(image.log, source, previous)
       /\ Write(m, [image EXCEPT !.log = log, !.commit = Max(@, floor)])
       /\ Become(m, "follower")
       /\ UNCHANGED <<applied, offered, committed>>

SetCommit(m, index) == index > mem[m].commit /\ mem' = [mem EXCEPT ![m].commit = index]

Commit(m, index) ==
    LET log == mem[m].log
        term == mem[m].term
    IN /\ role[m] = "leader" /\ index <= Len(log)
       /\ SetCommit(m, index)
       /\ On("commit-own-term") => log[index].term = term
       /\ IsQuorum({v \in Members : Acked(v, term) >= index}, Conf(m))
       /\ committed' = IF index > Len(committed) THEN Prefix(log, index) ELSE committed
       /\ UNCHANGED <<writes, disk, role, applied, round, network>>

\* From an append, a heartbeat, a snapshot or a response to a vote request.
LearnCommit(m, index) ==
    /\ role[m] # "leader" /\ index <= Len(committed) /\ index <= Len(mem[m].log)
    /\ On("commit-verified") => Matches(mem[m].log, committed, index)
    /\ SetCommit(m, index)
    /\ UNCHANGED <<writes, disk, role, applied, round, network, committed>>

\* Applies the next membership change. Other entries do not affect the protocol.
Apply(m) ==
    /\ \E i \in Changes(mem[m].log) :
           /\ applied[m] < i /\ i <= mem[m].commit /\ LastChange(mem[m].log, i - 1) <= applied[m]
           /\ Matches(disk[m].log, mem[m].log, i)
           /\ applied' = [applied EXCEPT ![m] = i]
    /\ UNCHANGED <<mem, writes, disk, role, round, network, committed>>

\* A snapshot stands for the entries that it replaces. It is installed whatever the term of its sender.
Install(m, index) ==
    /\ role[m] # "leader" /\ index <= Len(committed) /\ index > mem[m].commit
    /\ On("snapshot-keeps-log") => ~Matches(mem[m].log, committed, index)
    /\ Write(m, [mem[m] EXCEPT !.log = Prefix(committed, index), !.commit = index])
    /\ applied' = [applied EXCEPT ![m] = LastChange(committed, index)]
    /\ UNCHANGED <<role, round, offered, committed>>

-----------------------------------------------------------------------------
(* Reads (dissertation 6.4). A follower's read is one that reaches the leader late. *)

\* `owed` is history: a linearizable read must see every write that is committed by now.
BeginRound(m) ==
    LET term == mem[m].term
        early == IF On("fresh-read-round") THEN {} ELSE {v \in Members : Acked(v, term) > 0}
    IN /\ role[m] = "leader"
       /\ On("read-after-commit") => HasCommittedInTerm(m)
       /\ round' = [round EXCEPT ![m] = [index |-> mem[m].commit, owed |-> Len(committed), acks |-> early \cup {m}]]
       /\ UNCHANGED <<mem, writes, disk, role, applied, network, committed>>

\* A response to a heartbeat waits for no sync.
ConfirmRound(m, leader) ==
    /\ round[leader] # None /\ mem[m].term <= mem[leader].term
    /\ round' = [round EXCEPT ![leader].acks = @ \cup {m}]
    /\ UNCHANGED <<mem, writes, disk, role, applied, network, committed>>

MayRead(m) == round[m] # None /\ (On("read-quorum") => IsQuorum(round[m].acks, Conf(m)))

-----------------------------------------------------------------------------

Init ==
    /\ mem = [m \in Members |-> [term |-> 0, vote |-> None, log |-> <<>>, commit |-> 0]]
    /\ disk = mem
    /\ writes = [m \in Members |-> <<>>]
    /\ role = [m \in Members |-> "follower"]
    /\ applied = [m \in Members |-> 0]
    /\ round = [m \in Members |-> None]
    /\ requests = {} /\ votes = {} /\ offered = <<>> /\ acked = <<>> /\ committed = <<>>

-----------------------------------------------------------------------------
(* Invariants. The first four are those of Figure 3. *)

ElectionSafety ==
    \A m \in Members : role[m] = "leader" => offered[mem[m].term] = [leader |-> m, log |-> mem[m].log]

LogMatching ==
    \A m \in Members :
        LET log == mem[m].log IN log # <<>> => IsPrefix(log, offered[Last(log).term].log)

\* An entry of term t can be committed only by a leader of t or later, so later leaders must have it.
LeaderCompleteness ==
    \A m \in Members :
        role[m] = "leader" /\ (\A t \in DOMAIN offered : t <= mem[m].term) => IsPrefix(committed, mem[m].log)

StateMachineSafety ==
    \A m \in Members :
        mem[m].commit <= Len(mem[m].log) /\ IsPrefix(Prefix(mem[m].log, mem[m].commit), committed)

LinearizableReads == \A m \in Members : MayRead(m) => round[m].index >= round[m].owed

Safety == ElectionSafety /\ LogMatching /\ LeaderCompleteness /\ StateMachineSafety /\ LinearizableReads
=============================================================================
