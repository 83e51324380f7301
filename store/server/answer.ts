/** How the verbs of a member answer: by a callback, with a result or an error. */
import type { StoreError } from '../client/store-client.ts'
import type { CommandOutcome } from '../machine/apply.ts'
import type { LeaderHint } from '../native-protocol.ts'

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

/** Answers with what `map` makes of a success. */
export function mapAnswer<A, B>(answer: Answer<B>, map: (result: A) => B): Answer<A> {
  return (result) => answer(result instanceof Error ? result : map(result))
}
