------------------------------- MODULE Terms -------------------------------
(***************************************************************************)
(* Fenced leaders: lib/client/leadership/ and apiserver/leadership/.       *)
(* See docs/decisions/fenced-leaders.md.                                   *)
(*                                                                         *)
(* Each acquisition of the Lease begins a term. A leader may be paused for *)
(* any time, and never learns that it was replaced. Suspicion is arbitrary.*)
(* Time appears in one place: when a term's duration has passed, its       *)
(* leader has stopped whatever cannot be fenced. Kubernetes assumes that   *)
(* of all writes.                                                          *)
(***************************************************************************)
EXTENDS Integers, FiniteSets

CONSTANTS TermsMax, WritesMax, RevisionMax, Off

Rules == {"check-term",        \* An apiserver refuses a write whose term is not the Lease's.
          "compare-lease",     \* The write's transaction compares the revision of the Lease that was checked.
          "fail-closed",       \* An apiserver that cannot fence does not understand a fenced write.
          "need-promise",      \* Only a holder that promises to fence its writes is replaced early.
          "bind-record",       \* A record is void once the Lease is written by a holder that is unaware of records.
          "drain-first",       \* A holder promises only when its unfenced writes have ended.
          "withdraw-first",    \* A holder sends unfenced writes only after it has withdrawn its promise.
          "fresh-caches",      \* A leader asks its caches to catch up only after it has acquired the Lease.
          "read-revision",     \* The apiserver takes the caches' goal from a consistent read, not from its own cache.
          "await-bookmark",    \* The leader acts only when its caches have reached the goal.
          "defer-calls",       \* After an early takeover, outside calls wait for the predecessor's duration.
          "inherit-overlap"}   \* A leader that is still waiting passes that wait on to its successor.

On(rule) == rule \notin Off

VARIABLES lease,    \* `holder` is the current term. `record` is the term that its annotation names.
          mode,     \* By term: "fenced", "unfenced", or "foreign" for a program that knows no terms.
          expired,  \* The terms whose duration has passed, or whose leader has released the Lease.
          waits,    \* By term: the earlier terms that must expire before it makes outside calls.
          cache,    \* By term: the number of applied writes that its caches include.
          goal,     \* By term: the number that its caches must reach, or -1 before its leader has asked.
          requests, \* Writes in flight. `checked` is the Lease's revision when an apiserver checked the term,
                    \* and `known` is what the sender's caches included.
          sent,
          applied,  \* History: the term of each applied write.
          faults    \* History: what has gone wrong.

vars == <<lease, mode, expired, waits, cache, goal, requests, sent, applied, faults>>
Terms == 1..TermsMax

Init == /\ lease = [holder |-> 0, record |-> 0, promise |-> FALSE, revision |-> 1]
        /\ mode = [t \in Terms |-> "foreign"] /\ expired = {0} /\ waits = [t \in 0..TermsMax |-> {}]
        /\ cache = [t \in Terms |-> 0] /\ goal = [t \in Terms |-> -1]
        /\ requests = {} /\ sent = 0 /\ applied = {} /\ faults = {}

Recorded == IF On("bind-record") /\ lease.record # lease.holder THEN 0 ELSE lease.record
IsPromised == Recorded # 0 /\ lease.promise
HasUnfenced(t) == \E r \in requests : r.term = t /\ ~r.isFenced
Write(next) == lease.revision < RevisionMax /\ lease' = [next EXCEPT !.revision = @ + 1]

Acquire(how) ==
    LET t == lease.holder + 1
        isEarly == lease.holder \notin expired
    IN /\ t \in Terms
       /\ isEarly => how # "foreign" /\ (On("need-promise") => IsPromised)
       /\ Write(IF how = "foreign" THEN [lease EXCEPT !.holder = t]
                ELSE [lease EXCEPT !.holder = t, !.record = t, !.promise = (how = "fenced")])
       /\ mode' = [mode EXCEPT ![t] = how]
       /\ waits' = [waits EXCEPT ![t] = IF isEarly /\ On("defer-calls") THEN {lease.holder} ELSE {}]
       /\ UNCHANGED <<expired, cache, goal, requests, sent, applied, faults>>

\* A renewal is conditional on the Lease's revision, so only the holder's succeeds. A fenced term may renew late.
Renew(t, promise) ==
    /\ t = lease.holder /\ mode[t] # "foreign" /\ (t \in expired => mode[t] = "fenced")
    /\ expired' = expired \ {t}
    /\ promise => mode[t] = "fenced" /\ (On("drain-first") => ~HasUnfenced(t))
    /\ Write([lease EXCEPT !.promise = promise])
    /\ mode' \in {[mode EXCEPT ![t] = how] : how \in IF promise THEN {"fenced"} ELSE {"fenced", "unfenced"}}
    /\ UNCHANGED <<waits, cache, goal, requests, sent, applied, faults>>

StopFencing(t) ==
    /\ ~On("withdraw-first") /\ mode[t] = "fenced" /\ mode' = [mode EXCEPT ![t] = "unfenced"]
    /\ UNCHANGED <<lease, expired, waits, cache, goal, requests, sent, applied, faults>>

\* A leader that is still waiting does not release the Lease, and writes a duration that covers its wait.
Expire(t) ==
    /\ t <= lease.holder /\ t \notin expired /\ ~HasUnfenced(t)
    /\ On("inherit-overlap") => waits[t] \subseteq expired
    /\ expired' = expired \cup {t}
    /\ UNCHANGED <<lease, mode, waits, cache, goal, requests, sent, applied, faults>>

\* A list or a watch event. A standby receives them too.
Observe(t) ==
    /\ sent < WritesMax /\ cache[t] < Cardinality(applied) /\ cache' = [cache EXCEPT ![t] = @ + 1]
    /\ UNCHANGED <<lease, mode, expired, waits, goal, requests, sent, applied, faults>>

CatchUp(t) ==
    /\ goal[t] = -1 /\ (On("fresh-caches") => t <= lease.holder)
    /\ goal' = [goal EXCEPT ![t] = IF On("read-revision") THEN Cardinality(applied) ELSE cache[t]]
    /\ UNCHANGED <<lease, mode, expired, waits, cache, requests, sent, applied, faults>>

Send(t) ==
    /\ t <= lease.holder /\ goal[t] >= 0 /\ (On("await-bookmark") => cache[t] >= goal[t])
    /\ sent < WritesMax /\ (mode[t] # "fenced" => t \notin expired)
    /\ sent' = sent + 1
    /\ requests' = requests \cup {[id |-> sent, term |-> t, isFenced |-> mode[t] = "fenced", checked |-> 0,
                                   known |-> cache[t]]}
    /\ UNCHANGED <<lease, mode, expired, waits, cache, goal, applied, faults>>

\* An apiserver may remember this result for any time, and repeats it when a comparison has failed.
Check(r) ==
    /\ r.isFenced /\ (On("check-term") => r.term = Recorded)
    /\ requests' = (requests \ {r}) \cup {[r EXCEPT !.checked = lease.revision]}
    /\ UNCHANGED <<lease, mode, expired, waits, cache, goal, sent, applied, faults>>

Apply(r) ==
    /\ \/ ~r.isFenced
       \/ r.checked > 0 /\ (On("compare-lease") => r.checked = lease.revision)
       \/ ~On("fail-closed")
    /\ requests' = requests \ {r} /\ applied' = applied \cup {<<r.id, r.term>>}
    /\ faults' = faults \cup (IF r.term # lease.holder THEN {"deposed"} ELSE {})
                        \cup (IF r.known < Cardinality({w \in applied : w[2] < r.term}) THEN {"stale"} ELSE {})
    /\ UNCHANGED <<lease, mode, expired, waits, cache, goal, sent>>

Next == \/ \E how \in {"fenced", "unfenced", "foreign"} : Acquire(how)
        \/ \E t \in Terms : Renew(t, TRUE) \/ Renew(t, FALSE) \/ StopFencing(t) \/ Expire(t)
        \/ \E t \in Terms : Observe(t) \/ CatchUp(t) \/ Send(t)
        \/ \E r \in requests : Check(r) \/ Apply(r)

Spec == Init /\ [][Next]_vars

NoDeposedWrite == "deposed" \notin faults
SuccessorKnowsAll == "stale" \notin faults
OneOutsideCaller == Cardinality({t \in 1..lease.holder : t \notin expired /\ waits[t] \subseteq expired}) <= 1
=============================================================================
