/** Sets up users and roles on the real replicated state, for tests. */
import type { TxnRequest } from '../client/store-client.ts'
import type { CommandOutcome } from '../machine/apply.ts'
import type { PlainCommand } from '../machine/command.ts'
import { Real } from '../mvcc/real.fixture.ts'
import { encodeTxn } from '../txn/txn-codec.ts'
import type { AuthAction, Caller, Permission } from './actions.ts'

export class AuthFixture {
  readonly real = new Real()

  get auth() {
    return this.real.state.auth
  }

  /** Applies an action as an internal command, without permission checks. */
  act(action: AuthAction): CommandOutcome {
    return this.real.command({ kind: 'auth', action })
  }

  /** Adds a user, and a role of the same name with these permissions. */
  addUser(user: string, ...permissions: Permission[]): void {
    this.act({ type: 'user-add', user, passwordHash: `hash of ${user}` })
    this.act({ type: 'role-add', role: user })
    for (const permission of permissions) this.act({ type: 'role-grant-permission', role: user, permission })
    this.act({ type: 'user-grant-role', user, role: user })
  }

  /** Adds root and turns auth on. */
  enable(): void {
    this.act({ type: 'user-add', user: 'root', passwordHash: 'hash of root' })
    this.act({ type: 'user-grant-role', user: 'root', role: 'root' })
    this.act({ type: 'enable' })
  }

  caller(user: string): Caller {
    return { user, authRevision: this.auth.revision }
  }

  as(user: string | undefined, command: PlainCommand): CommandOutcome {
    return this.real.command(
      user === undefined ? command : { kind: 'as', caller: this.caller(user), command },
    )
  }

  txnAs(user: string | undefined, request: TxnRequest): CommandOutcome {
    return this.as(user, { kind: 'txn', request: encodeTxn(request) })
  }
}

/** Returns a permission on `[key, rangeEnd)`, or on the single key. */
export function permit(type: Permission['type'], key: string, rangeEnd = ''): Permission {
  return { type, key, rangeEnd }
}
