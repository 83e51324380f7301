----------------------------- MODULE RaftTrace -----------------------------
(***************************************************************************)
(* Checks that a recorded run is a behaviour of Raft.tla. Each step of the *)
(* trace is <<member, name, arguments...>>, and is either an action or a   *)
(* claim about the current state. There is one state for each step, so a   *)
(* search that stops early has stopped at the step that is not allowed.    *)
(***************************************************************************)
EXTENDS Raft

CONSTANT Trace
VARIABLE position

Claim(holds) == holds /\ UNCHANGED vars

Perform(m, name, step) ==
    CASE name = "Follow" -> Follow(m, step[3])
      [] name = "Campaign" -> Campaign(m, step[3])
      [] name = "Vote" -> \E request \in requests :
                              request.from = step[3] /\ request.term = mem[m].term /\ Vote(m, request)
      [] name = "Lead" -> Lead(m)
      [] name = "Propose" -> Propose(m)
      [] name = "ProposeChange" -> ProposeChange(m, step[3])
      [] name = "Accept" -> Accept(m, step[3], step[4], step[5])
      [] name = "Commit" -> Commit(m, step[3])
      [] name = "KnowCommit" -> LearnCommit(m, step[3]) \/ Claim(mem[m].commit = step[3])
      [] name = "Apply" -> Apply(m) /\ applied'[m] = step[3]
      [] name = "Install" -> Install(m, step[3])
      [] name = "Sync" -> Sync(m)
      [] name = "Restart" -> Restart(m)
      [] name = "BeginRound" -> BeginRound(m)
      [] name = "ConfirmRound" -> ConfirmRound(m, step[3])
      [] name = "Read" -> Claim(MayRead(m) /\ round[m].index = step[3])
      [] name = "SendRequest" -> Claim([from |-> m, term |-> step[3], last |-> [index |-> step[4], term |-> step[5]]] \in requests)
      [] name = "SendVote" -> Claim([from |-> m, to |-> step[3], term |-> step[4]] \in votes)
      [] name = "SendAck" -> Claim(Acked(m, step[3]) >= step[4])
      [] name = "HasState" -> Claim(<<mem[m].term, mem[m].vote, Len(mem[m].log), Last(mem[m].log).term>> = SubSeq(step, 3, 6))
      [] name = "HasConf" -> Claim(Conf(m) = step[3])

Next ==
    /\ position < Len(Trace)
    /\ position' = position + 1
    /\ LET step == Trace[position'] IN Perform(step[1], step[2], step)

Spec == Init /\ position = 0 /\ [][Next]_<<vars, position>>

\* Saves TLC from computing the fingerprint of every log in every state.
Position == position
=============================================================================
