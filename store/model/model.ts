/** A model of the store's replicated state, with its whole history: the expected outcome of each command. */
import { defined } from '../../lib/platform/assert.ts'
import type { Caller } from '../auth/actions.ts'
import type { KeyValue, TxnRequest, KeyEvent } from '../client/index.ts'
import type { PlainCommand } from '../machine/command.ts'
import { type AccessModel, changeAccess, initialAccess, isAdmin, isKnown, mayAccess } from './access.ts'
import {
  deleteModelKeys,
  everyCompare,
  everyOperation,
  executeModelTxn,
  type KeySpace,
  type LiveKeys,
  refusalsOf,
  binaryTextOf,
} from './key-space.ts'
import { showResponse } from './text.ts'

export type ModelCommand =
  | Exclude<PlainCommand, { kind: 'txn' | 'member' | 'raise-level' }>
  | { readonly kind: 'txn'; readonly request: TxnRequest }

export interface ModelState {
  readonly revision: number
  readonly compactRevision: number
  readonly clockMs: number
  readonly leases: ReadonlyMap<string, { readonly ttlMs: number; readonly expiresAtMs: number }>
  /** Each alarm is a text of its type and its member id. */
  readonly alarms: ReadonlySet<string>
  readonly access: AccessModel
}

/** A response as text, or the error codes that are acceptable. */
export type Expected = string | readonly string[]

/** Stands for every error code of authentication and authorization. */
export const anyAuthError = 'an auth error'

export class StoreModel {
  state: ModelState = {
    revision: 1,
    compactRevision: 0,
    clockMs: 0,
    leases: new Map(),
    alarms: new Set(),
    access: initialAccess,
  }
  /** The keys and events of each revision. Revision 1 is the empty store. */
  readonly #history: { readonly keys: LiveKeys; readonly events: readonly KeyEvent[] }[] = [0, 1].map(() => ({
    keys: new Map(),
    events: [],
  }))

  keysAt(revision: number): LiveKeys {
    return defined(this.#history[revision], 'revision', revision).keys
  }

  eventsAt(revision: number): readonly KeyEvent[] {
    return this.#history[revision]?.events ?? []
  }

  spaceOf({ revision, compactRevision, leases }: ModelState): KeySpace {
    return { revision, compactRevision, keysAt: (at) => this.keysAt(at), hasLease: (id) => leases.has(id) }
  }

  advanceClock(clockMs: number): void {
    this.#set({ clockMs: Math.max(this.state.clockMs, clockMs) })
  }

  apply(command: ModelCommand, caller: Caller | undefined): Expected {
    if (!this.#isAuthorized(command, caller)) return [anyAuthError]
    if (command.kind === 'txn') return this.#transact(command.request)
    return this.#execute(command) ?? `revision ${this.state.revision}`
  }

  #transact(request: TxnRequest): Expected {
    const space = this.spaceOf(this.state)
    const exceedsQuota = this.#isFull && everyOperation(request).some(({ type }) => type === 'put')
    const refusals = [...refusalsOf(space, request), ...(exceedsQuota ? ['no-space'] : [])]
    if (refusals.length > 0) return refusals
    const { response, keys, events } = executeModelTxn(space, request)
    this.#commit(keys, events)
    return showResponse(response)
  }

  /** Returns the error codes if the command must be refused. */
  #execute(command: Exclude<ModelCommand, { kind: 'txn' }>): readonly string[] | undefined {
    const { leases, clockMs, revision, compactRevision } = this.state
    const renew = (id: string, ttlMs: number): undefined =>
      this.#set({ leases: new Map(leases).set(id, { ttlMs, expiresAtMs: clockMs + ttlMs }) })
    switch (command.kind) {
      case 'lease-grant':
        if (this.#isFull) return ['no-space']
        return leases.has(command.id) ? ['lease-exists'] : renew(command.id, command.ttlMs)
      case 'lease-keep-alive': {
        const lease = leases.get(command.id)
        return lease ? renew(command.id, lease.ttlMs) : ['lease-not-found']
      }
      case 'lease-revoke':
        return leases.has(command.id) ? this.#endLease(command.id) : ['lease-not-found']
      case 'lease-expire':
        for (const id of command.ids)
          if ((leases.get(id)?.expiresAtMs ?? Infinity) <= clockMs) this.#endLease(id)
        return undefined
      case 'compact':
        if (command.revision > revision) return ['future-revision']
        return command.revision <= compactRevision
          ? ['compacted']
          : this.#set({ compactRevision: command.revision })
      case 'alarm': {
        const alarms = new Set(this.state.alarms)
        alarms[command.action === 'activate' ? 'add' : 'delete'](`${command.alarm} ${command.memberId}`)
        return this.#set({ alarms })
      }
      case 'auth': {
        const access = changeAccess(this.state.access, command.action)
        return access ? this.#set({ access }) : [anyAuthError]
      }
      case 'tick':
        return undefined
    }
  }

  #isAuthorized(command: ModelCommand, caller: Caller | undefined): boolean {
    const { access } = this.state
    if (!access.isEnabled) return true
    const mayEnd = (lease: string | undefined): boolean =>
      lease === undefined || this.#keysOf(lease).every((kv) => mayAccess(access, caller, 'write', kv))
    if (command.kind === 'auth') return command.action.type === 'authenticate' || isAdmin(access, caller)
    if (command.kind === 'lease-revoke') return isKnown(access, caller) && mayEnd(command.id)
    if (command.kind !== 'txn') return caller === undefined || isKnown(access, caller)
    return (
      isKnown(access, caller) &&
      everyCompare(command.request).every((compare) => mayAccess(access, caller, 'read', compare)) &&
      everyOperation(command.request).every((operation) => {
        if (operation.type === 'txn') return true
        const may = (type: 'read' | 'write'): boolean => mayAccess(access, caller, type, operation)
        if (operation.type === 'range') return may('read')
        return (
          may('write') &&
          (!operation.prevKv || may('read')) &&
          (operation.type !== 'put' || mayEnd(operation.lease))
        )
      })
    )
  }

  get #isFull(): boolean {
    return [...this.state.alarms].some((alarm) => alarm.startsWith('nospace'))
  }

  #keysOf(lease: string): readonly KeyValue[] {
    const attached = [...this.keysAt(this.state.revision).values()].filter((kv) => kv.lease === lease)
    return attached.sort((a, b) => (binaryTextOf(a.key) < binaryTextOf(b.key) ? -1 : 1))
  }

  #endLease(id: string): undefined {
    const { revision, leases } = this.state
    const keys = new Map(this.keysAt(revision))
    this.#commit(keys, deleteModelKeys(keys, this.#keysOf(id), revision + 1))
    return this.#set({ leases: new Map([...leases].filter(([other]) => other !== id)) })
  }

  #commit(keys: LiveKeys, events: readonly KeyEvent[]): void {
    if (events.length > 0) this.#set({ revision: this.#history.push({ keys, events }) - 1 })
  }

  #set(change: Partial<ModelState>): undefined {
    this.state = { ...this.state, ...change }
    return undefined
  }
}
