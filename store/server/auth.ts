/**
 * etcd's Auth service, one method per RPC, whatever protocol they come by; and who a request's credentials
 * stand for. Changes go through the log and are checked again there; questions are linearizable. Passwords
 * are hashed before a command is proposed, on a thread of their own.
 *
 *   authenticate   read index ─▶ password right at auth revision R? ─▶ log entry ─▶ still R? token
 *                                      ▲                                              │ no
 *                                      └──────────────────────────────────────────────┘
 *
 * Source: etcd etcdserver/v3_server.go, server/auth/store.go.
 */
import type { Clock } from '../../platform/clock.ts'
import { type Crypto, PasswordError } from '../../platform/crypto.ts'
import type { AuthAction, Caller, Permission } from '../auth/actions.ts'
import { root } from '../auth/auth-state.ts'
import { checkRead } from '../auth/check.ts'
import type { Jwt } from '../auth/jwt.ts'
import { PasswordCheck } from '../auth/password-check.ts'
import { indexOfToken, newTokenPrefix, SimpleTokens, tokenOf } from '../auth/tokens.ts'
import { StoreError } from '../client/store-client.ts'
import type { EntryOutcome } from '../machine/apply.ts'
import { commandAs } from '../machine/command.ts'
import type { Answer } from './answer.ts'
import type { ReplicaWith } from './replica.ts'

/** What a request shows. */
export interface Credentials {
  /** Of the metadata (`token`) or the header (`Authorization`); it counts before the certificate. */
  readonly token?: string | undefined
  /**
   * Of the client's verified certificate. Not for requests that another party passes on (a gateway's own).
   */
  readonly commonName?: string | undefined
}

export type AuthReplica = ReplicaWith<'propose' | 'read' | 'atIndex'>

export interface AuthTuning {
  /** Life of a simple token after its last use. Default 300,000. */
  readonly tokenTtlMs?: number | undefined
  /** Of new hashes. Default 10. */
  readonly bcryptCost?: number | undefined
}

export interface AuthStatus {
  readonly revision: number
  readonly isEnabled: boolean
  readonly authRevision: number
}

export interface Revision {
  readonly revision: number
}

/** `open` to all; any `user`; `root` alone. */
export type MethodRight = 'open' | 'user' | 'root'

/** Passwords checked anew at most when users change meanwhile. */
const attemptsMax = 5
/** A token that was issued so many entries ahead of what is applied here is taken for invented. */
const tokenLeadMax = 10_000
/** Requests that wait for their token's entry, at most. */
const tokenWaitsMax = 1_000

export class AuthOperations {
  readonly #replica: AuthReplica
  readonly #platform: { readonly crypto: Crypto; readonly clock: Clock }
  readonly #passwords: PasswordCheck
  readonly #tokens: SimpleTokens
  readonly #jwt: Jwt | undefined
  readonly #bcryptCost: number | undefined
  #tokenWaits = 0

  /** `jwt` undefined: simple tokens. */
  constructor(
    platform: { readonly crypto: Crypto; readonly clock: Clock },
    options: { readonly replica: AuthReplica; readonly jwt: Jwt | undefined } & AuthTuning,
  ) {
    this.#platform = platform
    this.#replica = options.replica
    this.#jwt = options.jwt
    this.#bcryptCost = options.bcryptCost
    this.#passwords = new PasswordCheck(platform.crypto)
    this.#tokens = new SimpleTokens({
      nowMs: () => platform.clock.monotonicMs(),
      ...(options.tokenTtlMs === undefined ? {} : { ttlMs: options.tokenTtlMs }),
    })
  }

  /** Issues and revokes this member's tokens as the entries say. */
  applied(entries: readonly EntryOutcome[]): void {
    for (const { index, authActions } of entries)
      for (const action of authActions) this.#tokens.applied(action, index)
  }

  get #state() {
    return this.#replica.machine.state
  }

  get isEnabled(): boolean {
    return this.#state.auth.isEnabled
  }

  /**
   * Whose request it is; undefined: nobody's, or auth is off. Nothing is said about rights. The answer comes
   * within the call unless the token's entry has yet to be applied here. Errors: `invalid-auth-token`.
   */
  callerOf(credentials: Credentials, answer: (caller: Caller | StoreError | undefined) => void): void {
    if (!this.isEnabled) {
      answer(undefined)
      return
    }
    const { token, commonName } = credentials
    if (token !== undefined && token !== '') this.#callerOfToken(token, answer)
    else answer(this.callerOfCertificate(commonName))
  }

  /** The user of a verified certificate's name; undefined: there is none. */
  callerOfCertificate(commonName: string | undefined): Caller | undefined {
    return commonName === undefined ? undefined : this.#now(commonName)
  }

  #now(user: string): Caller {
    return { user, authRevision: this.#state.auth.revision }
  }

  #callerOfToken(token: string, answer: (caller: Caller | StoreError) => void): void {
    if (this.#jwt !== undefined) {
      answer(this.#jwt.callerOf(token) ?? invalidToken())
      return
    }
    const use = () => {
      const user = this.#tokens.use(token)
      answer(user === undefined ? invalidToken() : this.#now(user))
    }
    const index = indexOfToken(token)
    const lead = index === undefined ? Number.POSITIVE_INFINITY : index - this.#state.index
    if (index === undefined || lead > tokenLeadMax || (lead > 0 && this.#tokenWaits >= tokenWaitsMax)) {
      answer(invalidToken())
    } else if (lead <= 0) use()
    else this.#awaitToken(index, use, answer)
  }

  #awaitToken(index: number, use: () => void, answer: (error: StoreError) => void): void {
    this.#tokenWaits += 1
    const done = (then: () => void) => () => {
      this.#tokenWaits -= 1
      then()
    }
    this.#replica.atIndex(
      index,
      done(use),
      done(() => answer(invalidToken())),
    )
  }

  /** What a method needs of its caller before it is looked at; what it touches is checked by its verbs. */
  refusal(right: MethodRight, caller: Caller | undefined): StoreError | undefined {
    const { auth } = this.#state
    if (!auth.isEnabled || right === 'open') return undefined
    return this.#caught(() => (right === 'user' ? auth.checkUser(caller) : auth.checkAdmin(caller)))
  }

  /** Why a range may not be watched or read; undefined: it may. */
  readRefusal(
    request: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array | undefined },
    caller: Caller | undefined,
  ): StoreError | undefined {
    return this.#caught(() => checkRead(this.#state, caller, request))
  }

  // ── Changes ───────────────────────────────────────────────────────────────────────────────────────

  /** Proposes an action as its caller, once he may: anything refused early is not logged. */
  #change(caller: Caller | undefined, action: AuthAction, answer: Answer<Revision>): void {
    const error = this.#caught(() => this.#state.auth.checkAdmin(caller))
    if (error) {
      answer(error)
      return
    }
    this.#replica.propose(commandAs(caller, { kind: 'auth', action }), (result) =>
      answer(result instanceof Error ? result : { revision: result.revision }),
    )
  }

  /** What a check throws. */
  #caught(check: () => void): StoreError | undefined {
    try {
      check()
      return undefined
    } catch (error) {
      if (error instanceof StoreError) return error
      throw error
    }
  }

  enable(caller: Caller | undefined, answer: Answer<Revision>): void {
    this.#change(caller, { type: 'enable' }, answer)
  }

  disable(caller: Caller | undefined, answer: Answer<Revision>): void {
    this.#change(caller, { type: 'disable' }, answer)
  }

  /** `password` undefined: a user without one (etcd's `no_password`). */
  userAdd(
    request: { readonly user: string; readonly password: string | undefined },
    caller: Caller | undefined,
    answer: Answer<Revision>,
  ): void {
    const { user, password } = request
    if (password === undefined) {
      this.#change(caller, { type: 'user-add', user, passwordHash: undefined }, answer)
      return
    }
    this.#withHash({ caller, password }, answer, (passwordHash) =>
      this.#change(caller, { type: 'user-add', user, passwordHash }, answer),
    )
  }

  userChangePassword(
    request: { readonly user: string; readonly password: string },
    caller: Caller | undefined,
    answer: Answer<Revision>,
  ): void {
    this.#withHash({ caller, password: request.password }, answer, (passwordHash) =>
      this.#change(caller, { type: 'user-change-password', user: request.user, passwordHash }, answer),
    )
  }

  #withHash(
    { caller, password }: { readonly caller: Caller | undefined; readonly password: string },
    answer: Answer<Revision>,
    use: (hash: string) => void,
  ): void {
    // Hashing is dear: not for those who may not.
    const error = this.#caught(() => this.#state.auth.checkAdmin(caller))
    if (error) {
      answer(error)
      return
    }
    const cost = this.#bcryptCost === undefined ? {} : { cost: this.#bcryptCost }
    this.#platform.crypto.hashPassword({ password, ...cost }, (result) => {
      if (result instanceof PasswordError) answer(passwordTrouble(result))
      else use(result)
    })
  }

  userDelete(user: string, caller: Caller | undefined, answer: Answer<Revision>): void {
    this.#change(caller, { type: 'user-delete', user }, answer)
  }

  userGrantRole(
    request: { readonly user: string; readonly role: string },
    caller: Caller | undefined,
    answer: Answer<Revision>,
  ): void {
    this.#change(caller, { type: 'user-grant-role', ...request }, answer)
  }

  userRevokeRole(
    request: { readonly user: string; readonly role: string },
    caller: Caller | undefined,
    answer: Answer<Revision>,
  ): void {
    this.#change(caller, { type: 'user-revoke-role', ...request }, answer)
  }

  roleAdd(role: string, caller: Caller | undefined, answer: Answer<Revision>): void {
    this.#change(caller, { type: 'role-add', role }, answer)
  }

  roleDelete(role: string, caller: Caller | undefined, answer: Answer<Revision>): void {
    this.#change(caller, { type: 'role-delete', role }, answer)
  }

  /** `permission` undefined: the request brought none. */
  roleGrantPermission(
    request: { readonly role: string; readonly permission: Permission | undefined },
    caller: Caller | undefined,
    answer: Answer<Revision>,
  ): void {
    const { role, permission } = request
    if (permission === undefined) {
      answer(new StoreError('permission-not-given', `no permission is given for role ${role}`))
      return
    }
    this.#change(caller, { type: 'role-grant-permission', role, permission }, answer)
  }

  roleRevokePermission(
    request: { readonly role: string; readonly key: string; readonly rangeEnd: string },
    caller: Caller | undefined,
    answer: Answer<Revision>,
  ): void {
    this.#change(caller, { type: 'role-revoke-permission', ...request }, answer)
  }

  // ── Questions ─────────────────────────────────────────────────────────────────────────────────────

  #ask<T>(answer: Answer<T & Revision>, read: () => T): void {
    this.#replica.read(false, answer, () => ({ revision: this.#state.mvcc.revision, ...read() }))
  }

  /** Open to all: clients ask it to learn whether they need a user. */
  status(answer: Answer<AuthStatus>): void {
    this.#ask(answer, () => {
      const { isEnabled, revision } = this.#state.auth
      return { isEnabled, authRevision: revision }
    })
  }

  userList(
    caller: Caller | undefined,
    answer: Answer<Revision & { readonly users: readonly string[] }>,
  ): void {
    this.#ask(answer, () => {
      this.#state.auth.checkAdmin(caller)
      return { users: this.#state.auth.userNames() }
    })
  }

  roleList(
    caller: Caller | undefined,
    answer: Answer<Revision & { readonly roles: readonly string[] }>,
  ): void {
    this.#ask(answer, () => {
      this.#state.auth.checkAdmin(caller)
      return { roles: this.#state.auth.roleNames() }
    })
  }

  /** Root asks about all, others about themselves. */
  userGet(
    user: string,
    caller: Caller | undefined,
    answer: Answer<Revision & { readonly roles: readonly string[] }>,
  ): void {
    this.#ask(answer, () => {
      const { auth } = this.#state
      if (caller?.user !== user) auth.checkAdmin(caller)
      const found = auth.user(user)
      if (found === undefined) throw new StoreError('user-not-found', `there is no user ${user}`)
      return { roles: found.roles }
    })
  }

  /** Root asks about all, others about the roles that they have. */
  roleGet(
    role: string,
    caller: Caller | undefined,
    answer: Answer<Revision & { readonly permissions: readonly Permission[] }>,
  ): void {
    this.#ask(answer, () => {
      const { auth } = this.#state
      const isOwn = caller !== undefined && auth.user(caller.user)?.roles.includes(role) === true
      if (!isOwn) auth.checkAdmin(caller)
      const found = auth.role(role)
      if (found === undefined) throw new StoreError('role-not-found', `there is no role ${role}`)
      return { permissions: role === root ? [everything] : found.permissions }
    })
  }

  // ── Tokens ────────────────────────────────────────────────────────────────────────────────────────

  /** Errors: `auth-not-enabled`, `auth-failed` (whatever was wrong), `too-many-requests`. */
  authenticate(
    request: { readonly user: string; readonly password: string },
    answer: Answer<Revision & { readonly token: string }>,
  ): void {
    this.#attempt(request, attemptsMax, answer)
  }

  #attempt(
    request: { readonly user: string; readonly password: string },
    attemptsLeft: number,
    answer: Answer<Revision & { readonly token: string }>,
  ): void {
    this.#replica.read<{ readonly hash: string; readonly authRevision: number }>(
      false,
      (found) => {
        if (found instanceof Error) {
          answer(found)
          return
        }
        this.#passwords.verify({ password: request.password, hash: found.hash }, (result) => {
          if (result instanceof PasswordError) answer(passwordTrouble(result))
          else if (!result) answer(authFailed())
          else
            this.#issue(request.user, found.authRevision, answer, () =>
              this.#again(request, attemptsLeft, answer),
            )
        })
      },
      () => {
        const { auth } = this.#state
        if (!auth.isEnabled) throw new StoreError('auth-not-enabled', 'auth is off: no token is needed')
        const hash = auth.user(request.user)?.passwordHash
        if (hash === undefined) throw authFailed()
        return { hash, authRevision: auth.revision }
      },
    )
  }

  #again(
    request: { readonly user: string; readonly password: string },
    attemptsLeft: number,
    answer: Answer<Revision & { readonly token: string }>,
  ): void {
    if (attemptsLeft > 1) this.#attempt(request, attemptsLeft - 1, answer)
    else
      answer(
        new StoreError('auth-old-revision', 'users keep changing while the password is checked; try again'),
      )
  }

  #issue(
    user: string,
    authRevision: number,
    answer: Answer<Revision & { readonly token: string }>,
    again: () => void,
  ): void {
    const tokenPrefix = newTokenPrefix({ bytes: (length) => this.#platform.crypto.randomBytes(length) })
    const action = { type: 'authenticate', user, tokenPrefix } as const
    this.#replica.propose({ kind: 'auth', action }, (result) => {
      if (result instanceof Error) answer(result)
      else if (result.auth?.revision !== authRevision) again()
      else {
        const token = this.#jwt?.issue({ user, authRevision }) ?? tokenOf(tokenPrefix, result.auth.index)
        answer(token instanceof StoreError ? token : { revision: result.revision, token })
      }
    })
  }
}

/** What etcd shows for the role root. */
const everything: Permission = { type: 'readwrite', key: '', rangeEnd: '\0' }

function invalidToken(): StoreError {
  return new StoreError(
    'invalid-auth-token',
    'the token is not known here, or its time is over: authenticate again',
  )
}

function authFailed(): StoreError {
  return new StoreError('auth-failed', 'there is no such user, he has no password, or it is another one')
}

function passwordTrouble(error: PasswordError): StoreError {
  return error.code === 'busy'
    ? new StoreError('too-many-requests', error.message)
    : new StoreError('unavailable', error.message)
}
