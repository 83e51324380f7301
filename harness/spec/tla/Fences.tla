------------------------------- MODULE Fences -------------------------------
(***************************************************************************)
(* One write of apiserver/storage/object-storage.ts, whose responses can   *)
(* be lost. An attempt without a response can reach the store at any later *)
(* time. Meanwhile other clients create, update and delete the object, and *)
(* other writes use the fence. See docs/decisions/write-fences.md.         *)
(***************************************************************************)
EXTENDS Integers

CONSTANTS AttemptsMax, RevisionMax, Off

Rules == {"compare-fence",  \* An attempt succeeds only if the fence has not moved.
          "unique-token",   \* A write recognizes itself by its token, not by the object's bytes.
          "cancel",         \* A create moves the fence before it reports that the name is taken.
          "admit-unknown",  \* If another write has replaced the token, the outcome is unknown.
          "keep-fence"}     \* A fence key is never deleted.

On(rule) == rule \notin Off

VARIABLES revision,
          object,   \* Revision 0 means that the key is absent.
          fence,
          expected, \* The revision that the write expects: 0 for a create.
          phase,    \* "sending", "cancelling", or the outcome that was reported.
          attempts,
          delayed,  \* The attempts that got no response and are still on their way.
          hadUnknown,
          effects   \* History: how often the write was applied.

vars == <<revision, object, fence, expected, phase, attempts, delayed, hadUnknown, effects>>

\* The revision that the apiserver saw before its first attempt.
Seen == 1
Absent == [revision |-> 0, value |-> "none"]

Init == /\ revision = Seen /\ expected \in {0, Seen}
        /\ object = IF expected = 0 THEN Absent ELSE [revision |-> Seen, value |-> "old"]
        /\ fence = Absent /\ phase = "sending" /\ attempts = 0 /\ delayed = 0 /\ hadUnknown = FALSE /\ effects = 0

Put(value) == [revision |-> revision + 1, value |-> value]
Passes == object.revision = expected /\ (On("compare-fence") => fence.revision <= Seen)

Transact ==
    IF Passes
    THEN revision' = revision + 1 /\ object' = Put("new") /\ fence' = Put("token") /\ effects' = effects + 1
    ELSE UNCHANGED <<revision, object, fence, effects>>

IsOwn == IF On("unique-token") THEN fence.value = "token" ELSE object.value = "new"

Outcome ==
    CASE Passes \/ (hadUnknown /\ IsOwn) -> "written"
      [] hadUnknown /\ fence.revision > Seen /\ On("admit-unknown") -> "unknown"
      [] hadUnknown /\ expected = 0 /\ On("cancel") -> "cancelling"
      [] OTHER -> "refused"

Attempt ==
    /\ phase = "sending" /\ attempts < AttemptsMax /\ attempts' = attempts + 1
    /\ \/ Transact /\ phase' = Outcome /\ UNCHANGED <<delayed, hadUnknown>>
       \/ delayed' = delayed + 1 /\ hadUnknown' = TRUE /\ UNCHANGED <<revision, object, fence, effects, phase>>
    /\ UNCHANGED expected

Arrive ==
    /\ delayed > 0 /\ delayed' = delayed - 1 /\ Transact
    /\ UNCHANGED <<expected, phase, attempts, hadUnknown>>

Cancel ==
    /\ phase = "cancelling"
    /\ IF fence.revision <= Seen
       THEN revision' = revision + 1 /\ fence' = Put("cancelled") /\ phase' = "refused"
       ELSE phase' = (IF IsOwn THEN "written" ELSE "unknown") /\ UNCHANGED <<revision, fence>>
    /\ UNCHANGED <<object, expected, attempts, delayed, hadUnknown, effects>>

\* Another client may write the very same bytes. The fence is shared with an apiserver of the same name,
\* or used again later.
Others ==
    /\ revision < RevisionMax /\ revision' = revision + 1
    /\ \/ object' \in {Put("new"), Put("other"), Absent} /\ UNCHANGED fence
       \/ fence' = Put("other") /\ UNCHANGED object
       \/ ~On("keep-fence") /\ phase \notin {"sending", "cancelling"} /\ fence' = Absent /\ UNCHANGED object
    /\ UNCHANGED <<expected, phase, attempts, delayed, hadUnknown, effects>>

Spec == Init /\ [][Attempt \/ Arrive \/ Cancel \/ Others]_vars

AtMostOnce == effects <= 1
WrittenIsTrue == phase = "written" => effects = 1
\* This invariant holds in every later state too, so a refused write never takes effect.
RefusedIsTrue == phase = "refused" => effects = 0
=============================================================================
