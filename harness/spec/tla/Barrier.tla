------------------------------- MODULE Barrier ------------------------------
(***************************************************************************)
(* One key of a controller, which reads several caches. Each cache has its *)
(* own watch, which delivers events and bookmarks at its own pace, and can *)
(* be replaced by a new list. A kind can stop being served. See            *)
(* docs/decisions/caches.md, and decider.ts, run.ts and snapshot.ts in     *)
(* controllers/framework.                                                  *)
(***************************************************************************)
EXTENDS Integers, Sequences

CONSTANTS Kinds, RevisionMax, SeriesMax, Off

Rules == {"interrupt-run",     \* A run without a snapshot sends no irreversible write.
          "confirm-further",   \* Nor does a run that has read a cache outside its snapshot.
          "own-request",       \* The request for bookmarks begins after the interruption.
          "await-revision",    \* A cache has caught up only when it has reached the revision in the answer.
          "order-bookmark",    \* A bookmark follows all events up to its revision.
          "common-revision",   \* The snapshot undoes the changes of the caches that are ahead.
          "repeat-after-list", \* A list cannot be undone in part, so the caches catch up again.
          "unserved-is-state", \* A kind that is not served has no list, not even an empty one.
          "wake-hidden",       \* A change that the snapshot has hidden queues the key again.
          "expire-snapshot"}   \* A long series of writes is interrupted. Here its length stands for time.

On(rule) == rule \notin Off

VARIABLES log,      \* For each revision, the kind that it has changed.
          content,  \* For each cache, the revision of the last change that it has.
          version,  \* For each cache, its resourceVersion.
          phase,    \* "idle", "running", "asking" or "waiting".
          queued,
          members,  \* The caches of the snapshot.
          answer,   \* The revision in the apiserver's last answer.
          changes,  \* For each member, its changes since the barrier began.
          snapshot, \* For each member, the content that the snapshot shows.
          seen,     \* For each cache that this run has read, what it saw.
          began,    \* History: the store's revision when the decision began.
          series,   \* The irreversible writes of this run.
          isSound   \* History: each irreversible write was based on one state that is no older than the decision.

caches == <<content, version>>
barrier == <<members, answer, snapshot>>
history == <<began, series, isSound>>
vars == <<log, caches, phase, queued, barrier, changes, seen, history>>

Revision == Len(log)
Least(set) == CHOOSE x \in set : \A y \in set : x <= y
\* The content of a kind at a revision.
At(k, r) == -Least({0} \cup {-i : i \in {j \in 1..r : log[j] = k}})
Empty == -1
Nothing == [k \in {} |-> 0]

Init == /\ log = <<>> /\ content = [k \in Kinds |-> 0] /\ version = [k \in Kinds |-> 0]
        /\ phase = "idle" /\ queued = TRUE /\ members = {} /\ answer = 0 /\ snapshot = Nothing
        /\ changes = [k \in Kinds |-> <<>>] /\ seen = Nothing /\ began = 0 /\ series = 0 /\ isSound = TRUE

Change(k) ==
    /\ Revision < RevisionMax /\ log' = Append(log, k)
    /\ UNCHANGED <<caches, phase, queued, barrier, changes, seen, history>>

Receive(k, next, revision, isListed) ==
    /\ content' = [content EXCEPT ![k] = next] /\ version' = [version EXCEPT ![k] = revision]
    /\ queued' = (queued \/ (next # content[k] /\ k \in DOMAIN seen))
    /\ changes' = IF next # content[k] /\ k \in members /\ phase \in {"asking", "waiting"}
                  THEN [changes EXCEPT ![k] = Append(@, [before |-> content[k], revision |-> revision, isListed |-> isListed])]
                  ELSE changes
    /\ UNCHANGED <<log, phase, barrier, seen, history>>

Deliver(k) ==
    \/ \E r \in version[k] + 1..Revision :
          \/ log[r] = k /\ At(k, r - 1) <= version[k] /\ Receive(k, r, r, FALSE)
          \/ (On("order-bookmark") => At(k, r) <= version[k]) /\ Receive(k, content[k], r, FALSE)
    \/ Receive(k, At(k, Revision), Revision, TRUE)
    \* With the rule, a kind that is not served delivers nothing, so it needs no action.
    \/ ~On("unserved-is-state") /\ Receive(k, Empty, Revision, TRUE)

Begin ==
    /\ phase = "idle" /\ queued /\ phase' = "running" /\ queued' = FALSE
    /\ seen' = Nothing /\ began' = Revision /\ series' = 0
    /\ UNCHANGED <<log, caches, barrier, changes, isSound>>

Read(k) ==
    /\ phase = "running" /\ k \notin DOMAIN seen
    /\ seen' = [j \in DOMAIN seen \cup {k} |->
                   IF j # k THEN seen[j] ELSE IF k \in members THEN snapshot[k] ELSE content[k]]
    /\ UNCHANGED <<log, caches, phase, queued, barrier, changes, history>>

MayWrite ==
    /\ IF members = {} THEN ~On("interrupt-run") \/ DOMAIN seen = {}
       ELSE On("confirm-further") => DOMAIN seen \subseteq members
    /\ On("expire-snapshot") => series < SeriesMax

Write ==
    /\ phase = "running" /\ MayWrite /\ series <= SeriesMax /\ series' = series + 1
    /\ isSound' = (isSound /\ \E r \in began..Revision : \A k \in DOMAIN seen : seen[k] = At(k, r))
    /\ UNCHANGED <<log, caches, phase, queued, barrier, changes, seen, began>>

Interrupt ==
    /\ phase = "running" /\ ~MayWrite /\ phase' = "asking"
    /\ members' = members \cup DOMAIN seen /\ seen' = Nothing /\ began' = Revision /\ series' = 0
    /\ snapshot' = Nothing
    /\ UNCHANGED <<log, caches, queued, answer, changes, isSound>>

\* Without the rule, the caller may share a request that the apiserver has answered already.
Answer ==
    /\ phase = "asking" /\ phase' = "waiting"
    /\ answer' \in IF On("own-request") THEN {Revision} ELSE {answer, Revision}
    /\ UNCHANGED <<log, caches, queued, members, snapshot, changes, seen, history>>

Take ==
    /\ phase = "waiting" /\ (On("await-revision") => \A k \in members : version[k] >= answer)
    /\ LET common == Least({version[k] : k \in members} \cup {Revision})
           Later(k) == {i \in DOMAIN changes[k] : changes[k][i].revision > common}
           Undone(k) == IF Later(k) = {} \/ ~On("common-revision") THEN content[k]
                        ELSE changes[k][Least(Later(k))].before
       IN IF On("repeat-after-list") /\ \E k \in members : \E i \in Later(k) : changes[k][i].isListed
          THEN phase' = "asking" /\ UNCHANGED snapshot
          ELSE phase' = "running" /\ snapshot' = [k \in members |-> Undone(k)]
    /\ changes' = [k \in Kinds |-> <<>>]
    /\ UNCHANGED <<log, caches, queued, members, answer, seen, history>>

Finish ==
    /\ phase = "running" /\ phase' = "idle" /\ members' = {} /\ snapshot' = Nothing
    /\ queued' = (queued \/ (On("wake-hidden") /\ \E k \in members \cap DOMAIN seen : snapshot[k] # content[k]))
    /\ UNCHANGED <<log, caches, answer, changes, seen, history>>

Next == Begin \/ Write \/ Interrupt \/ Answer \/ Take \/ Finish \/ \E k \in Kinds : Change(k) \/ Deliver(k) \/ Read(k)
Spec == Init /\ [][Next]_vars

WritesRestOnCurrentState == isSound
SeriesIsBounded == series <= SeriesMax
NoLostWakeUp == phase = "idle" /\ ~queued => \A k \in DOMAIN seen : seen[k] = content[k]
=============================================================================
