/** The committed log of the machine layer: generated entries, each with what the model expects of it. */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { initialConfState } from '../../../../raft/conf-change.ts'
import { type AppliedEntry, toLogIndex, toMemberId, toTerm } from '../../../../raft/index.ts'
import type { AuthAction, Caller } from '../../../../store/auth/actions.ts'
import { commandAs, encodeFrame } from '../../../../store/machine/command.ts'
import { encodeTxn } from '../../../../store/txn/txn-codec.ts'
import { binaryTextOf } from '../../../../store/model/key-space.ts'
import {
  type Expected,
  type ModelCommand,
  type ModelState,
  StoreModel,
} from '../../../../store/model/model.ts'
import { drawSpan, drawTxn, near, type RequestContext } from './requests.ts'

export const commandKinds = ['txn', 'lease', 'compact', 'alarm', 'auth'] as const
export type CommandKind = (typeof commandKinds)[number]

export interface LoggedEntry {
  readonly applied: AppliedEntry
  readonly commands: readonly {
    readonly command: ModelCommand
    readonly caller: Caller | undefined
    readonly expected: Expected
  }[]
  /** The state after this entry. */
  readonly state: ModelState
}

export const singleVoterConfState = initialConfState([toMemberId('00000000000000aa')])
/** The last id is negative as a signed integer. */
const leaseIds = ['0000000000000001', '00000000000000ab', '7f00000000000000', 'f000000000000002']

export class CommandLog {
  readonly model = new StoreModel()
  /** By index. Index 0 stands for the initial state. */
  readonly entries: LoggedEntry[] = []
  readonly #keyCount: number

  constructor(keyCount: number) {
    this.#keyCount = keyCount
    for (const index of [0, 1]) {
      const entry = {
        index: toLogIndex(index),
        term: toTerm(index),
        kind: 'empty' as const,
        data: new Uint8Array(0),
      }
      this.entries.push({
        applied: { entry, confState: singleVoterConfState },
        commands: [],
        state: this.model.state,
      })
    }
  }

  contextOf(random: Random, { revision, compactRevision, leases }: ModelState): RequestContext {
    const inHistory = (): number => compactRevision + random.int(revision - compactRevision + 1)
    return {
      random,
      prefix: '',
      keyCount: this.#keyCount,
      keys: this.model.keysAt(revision),
      leases: random.int(8) === 0 ? leaseIds : [...leases.keys()],
      drawRevision: () =>
        pick(random, [inHistory(), inHistory(), near(random, pick(random, [revision, compactRevision]))]),
    }
  }

  append(kind: CommandKind, random: Random): LoggedEntry {
    const { model } = this
    // Often move the clock close to the instant at which a lease expires. The clock may also be behind, as
    // after a failover.
    const expiries = [...model.state.leases.values()].map(({ expiresAtMs }) => near(random, expiresAtMs))
    const laterMs = Math.max(0, model.state.clockMs + random.int(40) - 10)
    const leaseClockMs = kind === 'lease' ? pick(random, [laterMs, laterMs, ...expiries]) : laterMs
    model.advanceClock(leaseClockMs)
    const commands = Array.from({ length: pick(random, [1, 1, 2, 4]) }, (_, at) => {
      const command = this.#draw(
        at === 0 || kind === 'auth' ? kind : pick(random, [kind, 'txn'] as const),
        random,
      )
      const caller = this.#drawCaller(random)
      return { command, caller, expected: model.apply(command, caller) }
    })
    const encoded = commands.map(({ command, caller }) =>
      commandAs(
        caller,
        command.kind === 'txn' ? { kind: 'txn', request: encodeTxn(command.request) } : command,
      ),
    )
    const index = toLogIndex(this.entries.length)
    const data = encodeFrame({ leaseClockMs, commands: encoded })
    const entry = { index, term: toTerm(1 + (index >> 4)), kind: 'normal' as const, data }
    const logged = { applied: { entry }, commands, state: model.state }
    this.entries.push(logged)
    return logged
  }

  #draw(kind: CommandKind, random: Random): ModelCommand {
    const context = this.contextOf(random, this.model.state)
    const id = pick(random, leaseIds)
    switch (kind) {
      case 'txn':
        return { kind, request: drawTxn(context, false) }
      case 'compact':
        return { kind, revision: context.drawRevision() }
      case 'lease':
        return pick<ModelCommand>(random, [
          { kind: 'lease-grant', id, ttlMs: 500 },
          { kind: 'lease-grant', id, ttlMs: 2000 },
          { kind: 'lease-keep-alive', id },
          { kind: 'lease-revoke', id },
          { kind: 'lease-expire', ids: leaseIds },
          { kind: 'tick' },
        ])
      case 'alarm': {
        const action = random.int(4) === 0 ? 'activate' : 'deactivate'
        const alarm = pick(random, ['nospace', 'nospace', 'corrupt'] as const)
        return { kind, action, alarm, memberId: '00000000000000aa', isAutomatic: false }
      }
      case 'auth':
        return { kind, action: this.#drawAuthAction(context) }
    }
  }

  #drawAuthAction(context: RequestContext): AuthAction {
    const { random } = context
    const { users, roles, isEnabled } = this.model.state.access
    const passwordHash = 'hash'
    // First take the steps that enable auth with an ordinary user. Random actions would rarely get that far.
    const setup: readonly (AuthAction | false)[] = [
      !users['root'] && { type: 'user-add', user: 'root', passwordHash },
      !users['root']?.includes('root') && { type: 'user-grant-role', user: 'root', role: 'root' },
      !users['ann'] && { type: 'user-add', user: 'ann', passwordHash },
      !roles['staff'] && { type: 'role-add', role: 'staff' },
      !users['ann']?.includes('staff') && { type: 'user-grant-role', user: 'ann', role: 'staff' },
      !isEnabled && { type: 'enable' },
    ]
    const user = pick(random, ['root', 'ann', 'ann', 'bob', ''])
    const role = pick(random, ['root', 'staff', 'staff', 'guest', ''])
    const span = drawSpan(context)
    const range = {
      key: binaryTextOf(span.key),
      rangeEnd: random.int(10) === 0 ? 'a' : binaryTextOf(span.rangeEnd ?? new Uint8Array(0)),
    }
    const permission = { ...range, type: pick(random, ['read', 'write', 'readwrite', 'readwrite'] as const) }
    if (random.int(3) > 0)
      return setup.find(Boolean) || { type: 'role-grant-permission', role: role || 'staff', permission }
    return pick<AuthAction>(random, [
      { type: pick(random, ['enable', 'disable'] as const) },
      { type: 'authenticate', user, tokenPrefix: 't' },
      { type: pick(random, ['user-add', 'user-change-password'] as const), user, passwordHash },
      { type: 'user-delete', user },
      { type: pick(random, ['user-grant-role', 'user-revoke-role'] as const), user, role },
      { type: pick(random, ['role-add', 'role-delete'] as const), role },
      { ...pick(random, [range, ...(roles[role] ?? [])]), type: 'role-revoke-permission', role },
    ])
  }

  #drawCaller(random: Random): Caller | undefined {
    const { isEnabled, revision } = this.model.state.access
    if (!isEnabled || random.int(12) === 0) return undefined
    const user = pick(random, ['root', 'root', 'root', 'ann', 'ann', 'bob'])
    return { user, authRevision: revision - Number(random.int(12) === 0) }
  }
}
