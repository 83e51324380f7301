/** What the verbs of a member share: how they answer, and what they are built on. */
import type { CommandOutcome } from '../apply.ts'
import { StoreError } from '../client/store-client.ts'
import type { Command } from '../command.ts'
import type { LeaderHint } from '../native-protocol.ts'
import type { StoreMachine } from '../state-machine.ts'

/** The member does not lead; `hint` says who does. */
export class NotLeader extends Error {
  readonly code = 'not-leader'
  readonly hint: LeaderHint
  constructor(hint: LeaderHint) {
    super(hint.leaderId === undefined ? 'there is no leader' : `member ${hint.leaderId} leads`)
    this.name = 'NotLeader'
    this.hint = hint
  }
}

/** Called once, maybe within the call. */
export type Answer<T> = (result: T | StoreError | NotLeader) => void

export type Applied = CommandOutcome & { readonly ok: true }

export interface VerbHost {
  readonly machine: Pick<StoreMachine, 'state' | 'backend'>
  /** Puts a command into the log; the answer comes when it has been applied here. */
  propose(command: Command, answer: Answer<Applied>): void
  /** Runs `read` once this member's state is as fresh as was asked for. */
  read<T>(isSerializable: boolean, answer: Answer<T>, read: () => T): void
  /** Runs `read`, which goes on with one before, when the event loop has turned and others have had theirs. */
  readOn<T>(answer: Answer<T>, read: () => T): void
  /** What `run` gives, or its StoreError; any other error ends the member. */
  guard<T>(run: () => T): T | StoreError
}

/** Answers with what `map` makes of a success. */
export function mapAnswer<A, B>(answer: Answer<B>, map: (result: A) => B): Answer<A> {
  return (result) => answer(result instanceof Error ? result : map(result))
}
