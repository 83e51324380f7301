----------------------------- MODULE Checkpoint -----------------------------
(***************************************************************************)
(* How one member keeps its WAL, its LevelDB databases and its checkpoint  *)
(* file consistent: raft/driver/{checkpoints,snapshots,boot}.ts and        *)
(* store/machine/. LevelDB is not synced on each write, so the WAL must    *)
(* reach back to the last checkpoint. A state is identified by its index.  *)
(*                                                                         *)
(*   checkpoint   flush -> rename the file -> sync it -> release the WAL   *)
(*   install      marker -> fill a new database -> as a checkpoint -> reset*)
(***************************************************************************)
EXTENDS Integers

CONSTANTS IndexMax, DatabasesMax, Off

Rules == {"apply-after-sync",     \* Only entries that the WAL has synced are applied.
          "flush-before-file",    \* The file names an index only when LevelDB has flushed it.
          "sync-file",            \* A checkpoint counts only when the rename of its file is durable.
          "release-checkpointed", \* The WAL keeps every entry after the checkpoint (etcd 10219).
          "marker-first",         \* The WAL has a snapshot's marker before the file names the snapshot.
          "reset-last",           \* The WAL restarts at a snapshot only when the file names it.
          "keep-old-database"}    \* ... and the old database stays until then.

On(rule) == rule \notin Off

VARIABLES wal,      \* It has the entries first+1..last, and those up to `synced` are durable.
          markers,
          applied,  \* [database, index] in memory.
          flushed,  \* By database: the index that is durable in it, or -1 if it does not exist.
          files,    \* The versions of the checkpoint file that a power cut could leave.
          durable,  \* The version that the member believes to be durable.
          task,     \* The checkpoint or install in progress.
          promised  \* History: the highest index that the member has acknowledged.

vars == <<wal, markers, applied, flushed, files, durable, task, promised>>
Max(a, b) == IF a > b THEN a ELSE b
Idle == [phase |-> "idle", database |-> 0, index |-> 0]
Start == [database |-> 1, index |-> 0]
Target == [database |-> task.database, index |-> task.index]
IsInstalling == task.database > applied.database

Init == /\ wal = [first |-> 0, synced |-> 0, last |-> 0] /\ markers = {}
        /\ applied = Start /\ files = {Start} /\ durable = Start
        /\ flushed = [d \in 1..DatabasesMax |-> IF d = 1 THEN 0 ELSE -1]
        /\ task = Idle /\ promised = 0

Append ==
    /\ wal.last < IndexMax /\ ~IsInstalling /\ wal' = [wal EXCEPT !.last = @ + 1]
    /\ UNCHANGED <<markers, applied, flushed, files, durable, task, promised>>

Sync ==
    /\ wal' = [wal EXCEPT !.synced = wal.last] /\ promised' = Max(promised, wal.last)
    /\ UNCHANGED <<markers, applied, flushed, files, durable, task>>

Apply ==
    /\ ~IsInstalling /\ applied.index < (IF On("apply-after-sync") THEN wal.synced ELSE wal.last)
    /\ applied' = [applied EXCEPT !.index = @ + 1]
    /\ UNCHANGED <<wal, markers, flushed, files, durable, task, promised>>

Release ==
    /\ \E index \in (wal.first + 1)..(IF On("release-checkpointed") THEN durable.index ELSE applied.index) :
           index <= wal.synced /\ wal' = [wal EXCEPT !.first = index]
    /\ UNCHANGED <<markers, applied, flushed, files, durable, task, promised>>

BeginCheckpoint ==
    /\ task = Idle /\ task' = [phase |-> "begun", database |-> applied.database, index |-> applied.index]
    /\ UNCHANGED <<wal, markers, applied, flushed, files, durable, promised>>

BeginInstall ==
    /\ task = Idle /\ applied.database < DatabasesMax
    /\ \E index \in (wal.last + 1)..IndexMax :
           /\ task' = [phase |-> "begun", database |-> applied.database + 1, index |-> index]
           /\ markers' = IF On("marker-first") THEN markers \cup {index} ELSE markers
           /\ wal' = IF On("reset-last") THEN [wal EXCEPT !.synced = wal.last]
                     ELSE [first |-> index, synced |-> index, last |-> index]
    /\ UNCHANGED <<applied, flushed, files, durable, promised>>

Advance(from, to) == task.phase = from /\ task' = [task EXCEPT !.phase = to]

Flush ==
    /\ Advance("begun", "flushed")
    /\ flushed' = IF On("flush-before-file") THEN [flushed EXCEPT ![task.database] = Max(@, task.index)] ELSE flushed
    /\ UNCHANGED <<wal, markers, applied, files, durable, promised>>

Rename ==
    /\ Advance("flushed", "renamed") /\ files' = files \cup {Target}
    /\ UNCHANGED <<wal, markers, applied, flushed, durable, promised>>

\* An install is acknowledged, and the log continues after it.
Finish ==
    /\ task.phase = "renamed" /\ task' = Idle /\ durable' = Target
    /\ files' = IF On("sync-file") THEN {Target} ELSE files
    /\ IF IsInstalling
       THEN /\ applied' = Target /\ promised' = Max(promised, task.index)
            /\ wal' = [first |-> task.index, synced |-> task.index, last |-> task.index]
       ELSE UNCHANGED <<applied, promised, wal>>
    /\ UNCHANGED <<markers, flushed>>

RemoveDatabase ==
    /\ \E d \in 1..((IF On("keep-old-database") THEN durable.database ELSE task.database) - 1) :
           flushed' = [flushed EXCEPT ![d] = -1]
    /\ UNCHANGED <<wal, markers, applied, files, durable, task, promised>>

\* The WAL with which the member starts from this version of the file.
WalAfter(file) ==
    IF file.index \in wal.first..wal.synced THEN [wal EXCEPT !.last = wal.synced]
    ELSE [first |-> file.index, synced |-> file.index, last |-> file.index]

\* A start syncs the directory, so the file that it has read is the only version from then on.
PowerCut ==
    /\ \E file \in files : applied' = file /\ durable' = file /\ files' = {file} /\ wal' = WalAfter(file)
    /\ task' = Idle
    /\ UNCHANGED <<markers, flushed, promised>>

Next == \/ Append \/ Sync \/ Apply \/ Release \/ BeginCheckpoint \/ BeginInstall
        \/ Flush \/ Rename \/ Finish \/ RemoveDatabase \/ PowerCut

Spec == Init /\ [][Next]_vars

\* Both invariants must hold in every state, because the power can fail in any state.
CanStart ==
    \A file \in files :
        /\ flushed[file.database] >= file.index
        /\ file.index \in wal.first..wal.synced \/ (file.index \in markers /\ file.index >= wal.first)

NothingIsLost == \A file \in files : WalAfter(file).last >= promised
=============================================================================
