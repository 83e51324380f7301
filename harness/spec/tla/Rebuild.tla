------------------------------ MODULE Rebuild ------------------------------
(***************************************************************************)
(* `skedia recover` and `skedia up --restore`, as in                       *)
(* cluster/operations/rebuild/. Both build a new store from a snapshot     *)
(* while members of the old store may run, crash or return.                *)
(*                                                                         *)
(* Raft is abstract here. A write is acknowledged when a majority of the   *)
(* voters that its leader knows store it, and members talk only if their   *)
(* cluster ids are equal. A write is identified by its revision and a      *)
(* serial number.                                                          *)
(*                                                                         *)
(*   idle -> stopped -> copied -> staged -> committed -> aside -> idle     *)
(*   \_________ a crash discards ______/    \_ a crash continues _/        *)
(***************************************************************************)
EXTENDS Integers, FiniteSets

CONSTANTS Members,      \* The members of the first store.
          Survivor,     \* The member on the machine that rebuilds.
          WritesMax,
          RebuildsMax,
          Off           \* The rules that are switched off.

Rules == {"force-a-copy",         \* Only a copy of the survivor is forced to lead alone.
          "new-cluster-id",       \* The new store has a new cluster id.
          "hold-members",         \* No member starts on the machine until the rebuild ends.
          "discard-after-crash",  \* What was prepared before a crash is never committed.
          "finish-before-start",  \* After a crash, a committed rebuild ends before members start.
          "clock-revision"}       \* The first revision comes from the clock, not the snapshot.

ASSUME Survivor \in Members /\ Off \subseteq Rules

On(rule) == rule \notin Off

VARIABLES disk,     \* Each member's data directory.
          running,  \* The members that run.
          phase,
          isHeld,   \* The operation keeps the survivor stopped. Lost in a crash.
          isCrashed,\* The supervisor has not yet acted on the journal after a crash.
          source,   \* The snapshot from which the new store is built.
          staged,   \* The new data directory.
          backup,
          clock,    \* Advances faster than any store's revision.
          acked,    \* History: every acknowledged write.
          promised, \* History: the writes that the survivor's store must have.
          rebuilds  \* The number of committed rebuilds.

vars == <<disk, running, phase, isHeld, isCrashed, source, staged, backup, clock, acked, promised, rebuilds>>

\* `store` tells rebuilds apart in the invariants. Members see only `id`.
None == [id |-> -1, store |-> -1, voters |-> {}, writes |-> {}, revision |-> 0]
First == [id |-> 0, store |-> 0, voters |-> Members, writes |-> {}, revision |-> 0]

Init == /\ disk = [m \in Members |-> First]
        /\ running = Members
        /\ phase = "idle" /\ isHeld = FALSE /\ isCrashed = FALSE
        /\ source = None /\ staged = None /\ backup = None
        /\ clock = 0 /\ acked = {} /\ promised = {} /\ rebuilds = 0

-----------------------------------------------------------------------------
(* The stores. *)

Write(leader, quorum) ==
    /\ Cardinality(acked) < WritesMax
    /\ leader \in quorum /\ quorum \subseteq running \cap disk[leader].voters
    /\ 2 * Cardinality(quorum) > Cardinality(disk[leader].voters)
    /\ \A m \in quorum : disk[m].id = disk[leader].id /\ disk[m].revision <= disk[leader].revision
    /\ LET write == [id |-> disk[leader].id, store |-> disk[leader].store,
                     revision |-> disk[leader].revision + 1, serial |-> Cardinality(acked)]
           after == [disk[leader] EXCEPT !.writes = @ \cup {write}, !.revision = write.revision]
       IN /\ disk' = [m \in Members |-> IF m \in quorum THEN after ELSE disk[m]]
          /\ acked' = acked \cup {write}
          /\ promised' = IF Survivor \in quorum THEN promised \cup after.writes ELSE promised
    /\ clock' = clock + 1
    /\ UNCHANGED <<running, phase, isHeld, isCrashed, source, staged, backup, rebuilds>>

Stop(m) ==
    /\ running' = running \ {m}
    /\ UNCHANGED <<disk, phase, isHeld, isCrashed, source, staged, backup, clock, acked, promised, rebuilds>>

Start(m) ==
    /\ disk[m] # None
    /\ m = Survivor => /\ ~(isHeld /\ On("hold-members"))
                       /\ ~(isCrashed /\ phase \in {"committed", "aside"} /\ On("finish-before-start"))
    /\ running' = running \cup {m}
    /\ UNCHANGED <<disk, phase, isHeld, isCrashed, source, staged, backup, clock, acked, promised, rebuilds>>

Backup ==
    /\ phase = "idle" /\ backup = None
    /\ backup' = disk[Survivor]
    /\ UNCHANGED <<disk, running, phase, isHeld, isCrashed, source, staged, clock, acked, promised, rebuilds>>

-----------------------------------------------------------------------------
(* The operation. *)

Step(from, to) == phase = from /\ phase' = to /\ ~isCrashed

Begin ==
    /\ Step("idle", "stopped") /\ rebuilds < RebuildsMax
    /\ running' = running \ {Survivor} /\ isHeld' = TRUE
    /\ UNCHANGED <<disk, isCrashed, source, staged, backup, clock, acked, promised, rebuilds>>

\* Recovery: the survivor's whole log counts as committed.
Salvage ==
    /\ Step("stopped", "copied")
    /\ source' = disk[Survivor]
    /\ disk' = IF On("force-a-copy") THEN disk ELSE [disk EXCEPT ![Survivor].voters = {Survivor}]
    /\ UNCHANGED <<running, isHeld, isCrashed, staged, backup, clock, acked, promised, rebuilds>>

\* Restore: the user gives up the writes that the backup lacks.
ReadBackup ==
    /\ Step("stopped", "copied") /\ backup # None
    /\ source' = backup
    /\ promised' = promised \cap backup.writes
    /\ UNCHANGED <<disk, running, isHeld, isCrashed, staged, backup, clock, acked, rebuilds>>

\* The old store may still write, so the new one starts beyond every revision that it can reach.
Stage ==
    /\ Step("copied", "staged")
    /\ staged' = [id |-> IF On("new-cluster-id") THEN rebuilds + 1 ELSE source.id,
                  store |-> rebuilds + 1, voters |-> {Survivor}, writes |-> source.writes,
                  revision |-> IF On("clock-revision") THEN clock + WritesMax ELSE source.revision + WritesMax]
    /\ UNCHANGED <<disk, running, isHeld, isCrashed, source, backup, clock, acked, promised, rebuilds>>

\* One rename of the journal.
Commit ==
    /\ Step("staged", "committed")
    /\ rebuilds' = rebuilds + 1 /\ source' = None /\ clock' = clock + WritesMax
    /\ UNCHANGED <<disk, running, isHeld, isCrashed, staged, backup, acked, promised>>

SetAside ==
    /\ Step("committed", "aside")
    /\ running' = running \ {Survivor}
    /\ disk' = [disk EXCEPT ![Survivor] = None]
    /\ UNCHANGED <<isHeld, isCrashed, source, staged, backup, clock, acked, promised, rebuilds>>

Install ==
    /\ Step("aside", "idle")
    /\ disk' = [disk EXCEPT ![Survivor] = staged]
    /\ staged' = None /\ isHeld' = FALSE
    /\ UNCHANGED <<running, isCrashed, source, backup, clock, acked, promised, rebuilds>>

\* Also stands for a full disk or a timeout.
Crash ==
    /\ phase # "idle"
    /\ running' = running \ {Survivor} /\ isHeld' = FALSE /\ isCrashed' = TRUE
    /\ UNCHANGED <<disk, phase, source, staged, backup, clock, acked, promised, rebuilds>>

ReadJournal ==
    /\ isCrashed /\ isCrashed' = FALSE
    /\ IF phase \in {"committed", "aside"} \/ ~On("discard-after-crash")
       THEN /\ isHeld' = TRUE /\ running' = running \ {Survivor}
            /\ UNCHANGED <<phase, source, staged>>
       ELSE /\ phase' = "idle" /\ source' = None /\ staged' = None
            /\ UNCHANGED <<isHeld, running>>
    /\ UNCHANGED <<disk, backup, clock, acked, promised, rebuilds>>

Progress == Salvage \/ Stage \/ Commit \/ SetAside \/ Install \/ ReadJournal

Next == \/ \E m \in Members : Stop(m) \/ Start(m) \/ \E quorum \in SUBSET Members : Write(m, quorum)
        \/ Backup \/ Begin \/ ReadBackup \/ Progress \/ Crash

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* Invariants. *)

\* The confirmation says that everything the survivor stores is kept.
NoUnstatedLoss == phase = "idle" => promised \subseteq disk[Survivor].writes

NoRepeatedRevision == \A a, b \in acked : a.revision = b.revision => a = b

\* Members that can talk to each other agree on their store and its voters.
OneStorePerId ==
    \A a, b \in Members :
        disk[a].id = disk[b].id => disk[a].store = disk[b].store /\ disk[a].voters = disk[b].voters
=============================================================================
