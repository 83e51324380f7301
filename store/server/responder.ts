/** The callback through which a member's operations return a result or an error. */
import type { StoreError } from '../client/store-client.ts'
import type { CommandOutcome } from '../machine/apply.ts'
import type { LeaderHint } from '../native-protocol.ts'

/** This member is not the leader. `hint` identifies the leader, if known. */
export class NotLeader extends Error {
  readonly code = 'not-leader'
  readonly hint: LeaderHint
  constructor(hint: LeaderHint) {
    super(hint.leaderId === undefined ? 'there is no leader' : `member ${hint.leaderId} leads`)
    this.name = 'NotLeader'
    this.hint = hint
  }
}

/** Called exactly once, possibly synchronously. */
export type Responder<T> = (result: T | StoreError | NotLeader) => void

export type Applied = CommandOutcome & { readonly ok: true }

/** Transforms a successful result with `map` and passes errors through. */
export function mapResponse<A, B>(respond: Responder<B>, map: (result: A) => B): Responder<A> {
  return (result) => respond(result instanceof Error ? result : map(result))
}
