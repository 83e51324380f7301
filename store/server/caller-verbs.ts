/**
 * The service's verbs as one caller may use them while auth is on: each is refused early where it must be, and
 * what is read is checked again in the turn in which it was read. Writes are checked again where they are
 * applied (`auth/check`), under the caller's name.
 */
import type { Caller } from '../auth/actions.ts'
import { checkLeaseRead, checkLeaseWrite, checkRead, checkTxnAccess } from '../auth/check.ts'
import type { TxnRequest } from '../client/store-client.ts'
import type { TxnOutcome } from '../txn/txn.ts'
import { isReadOnly } from '../txn/validate.ts'
import type { TxnOptions } from './key-values.ts'
import type { StoreService } from './service.ts'
import type { Answer } from './verb-host.ts'

/** What a protocol's edge calls; `StoreService` itself while auth is off. */
export type ServiceVerbs = Pick<
  StoreService,
  | 'range'
  | 'txn'
  | 'compact'
  | 'leaseGrant'
  | 'leaseRevoke'
  | 'leaseKeepAlive'
  | 'leaseTimeToLive'
  | 'leases'
  | 'alarm'
>

export class CallerVerbs implements ServiceVerbs {
  readonly #service: StoreService
  readonly #caller: Caller | undefined

  constructor(service: StoreService, caller: Caller | undefined) {
    this.#service = service
    this.#caller = caller
  }

  get #state() {
    return this.#service.machine.state
  }

  /** Whether `check` passes; else it is answered why not. */
  #may<T>(answer: Answer<T>, check: () => void): boolean {
    const refusal = this.#service.guard(check)
    if (refusal) answer(refusal)
    return refusal === undefined
  }

  /** Answers with what was read if `check` passes in this very turn. */
  #checked<T>(answer: Answer<T>, check: () => void): Answer<T> {
    return (result) => {
      if (result instanceof Error || this.#may(answer, check)) answer(result)
    }
  }

  #user<T>(answer: Answer<T>): boolean {
    return this.#may(answer, () => this.#state.auth.checkUser(this.#caller))
  }

  range(...[request, answer]: Parameters<ServiceVerbs['range']>): void {
    const check = () => checkRead(this.#state, this.#caller, request)
    if (this.#may(answer, check)) this.#service.range(request, this.#checked(answer, check))
  }

  txn(request: TxnRequest, answer: Answer<TxnOutcome>, options?: TxnOptions): void {
    const check = () => checkTxnAccess(this.#state, this.#caller, request)
    if (!this.#may(answer, check)) return
    if (isReadOnly(request)) this.#service.txn(request, this.#checked(answer, check), options)
    else this.#service.txn(request, answer, { caller: this.#caller })
  }

  /** Any user: Kubernetes compacts, and is not root. */
  compact(...[request, answer]: Parameters<ServiceVerbs['compact']>): void {
    if (this.#user(answer)) this.#service.compact(request, answer)
  }

  leaseGrant(...[request, answer]: Parameters<ServiceVerbs['leaseGrant']>): void {
    if (this.#user(answer)) this.#service.leaseGrant(request, answer)
  }

  leaseRevoke(...[id, answer]: Parameters<ServiceVerbs['leaseRevoke']>): void {
    const check = () => checkLeaseWrite(this.#state, this.#caller, id)
    if (this.#may(answer, check)) this.#service.leaseRevoke(id, answer, this.#caller)
  }

  /** Who may not write a key must not keep it alive either. */
  leaseKeepAlive(...[id, answer]: Parameters<ServiceVerbs['leaseKeepAlive']>): void {
    const check = () => checkLeaseWrite(this.#state, this.#caller, id)
    if (this.#may(answer, check)) this.#service.leaseKeepAlive(id, answer)
  }

  /** Any user may ask for the time; its keys are for those who may read them. */
  leaseTimeToLive(...[request, answer]: Parameters<ServiceVerbs['leaseTimeToLive']>): void {
    const check = () =>
      request.withKeys
        ? checkLeaseRead(this.#state, this.#caller, request.id)
        : this.#state.auth.checkUser(this.#caller)
    if (this.#may(answer, check)) this.#service.leaseTimeToLive(request, this.#checked(answer, check))
  }

  /** All of them, or none: the caller must be allowed to read every key that hangs on any (as in etcd). */
  leases(answer: Answer<readonly string[]>): void {
    const checked: Answer<readonly string[]> = (result) => {
      if (result instanceof Error) {
        answer(result)
        return
      }
      const shown = this.#service.guard(() => {
        for (const id of result) checkLeaseRead(this.#state, this.#caller, id)
        return result
      })
      answer(shown)
    }
    if (this.#user(answer)) this.#service.leases(checked)
  }

  /** Any user may ask; root alone raises and ends alarms. */
  alarm(...[request, answer]: Parameters<ServiceVerbs['alarm']>): void {
    const { auth } = this.#state
    const check = () =>
      request.action === 'get' ? auth.checkUser(this.#caller) : auth.checkAdmin(this.#caller)
    if (this.#may(answer, check)) this.#service.alarm(request, answer)
  }
}
