/**
 * The protocol-independent implementation of etcd's Auth service, with one method per RPC. It also resolves a
 * request's credentials to a user. Changes go through the log and are authorized again at apply time; queries
 * are linearizable. Passwords are hashed on a separate thread before a command is proposed.
 *
 *   authenticate   read index ─▶ password valid at auth revision R? ─▶ log entry ─▶ still R? token
 *                                      ▲                                              │ no
 *                                      └──────────────────────────────────────────────┘
 *
 * Source: etcd etcdserver/v3_server.go, server/auth/store.go.
 */
import { type Clock, exactClock } from '../../lib/platform/clock.ts'
import { type Crypto, PasswordError } from '../../lib/platform/crypto.ts'
import type { AuthAction, Caller, Permission } from '../auth/actions.ts'
import { root } from '../auth/auth-state.ts'
import { checkRead } from '../auth/check.ts'
import type { JwtTokens } from '../auth/jwt.ts'
import { PasswordCheck } from '../auth/password-check.ts'
import { indexOfToken, newTokenPrefix, SimpleTokens, tokenOf } from '../auth/tokens.ts'
import { StoreError } from '../client/store-client.ts'
import type { EntryOutcome } from '../machine/apply.ts'
import { commandAs } from '../machine/command.ts'
import type { Responder } from './responder.ts'
import type { ReplicaWith } from './replica.ts'

export interface Credentials {
  /** From the `token` metadata or the `Authorization` header. Takes precedence over the certificate. */
  readonly token?: string | undefined
  /** From the client's verified certificate. Unset for proxied requests, where it would name the gateway. */
  readonly commonName?: string | undefined
}

export type AuthReplica = ReplicaWith<'propose' | 'read' | 'atIndex'>

export interface AuthTuning {
  /** How long a simple token stays valid after its last use. Default 300,000. */
  readonly tokenTtlMs?: number | undefined
  /** The cost of new password hashes. Default 10. */
  readonly bcryptCost?: number | undefined
}

export interface AuthStatus {
  readonly revision: number
  readonly isEnabled: boolean
  readonly authRevision: number
}

export interface AuthRevision {
  readonly revision: number
}

/** Who may call a method: anyone, any authenticated user, or only root. */
export type MethodAccess = 'open' | 'user' | 'root'

/** Maximum number of password checks per request if the auth revision keeps changing. */
const attemptsMax = 5
/** A token whose index is this far ahead of the applied index is treated as forged. */
const tokenLeadMax = 10_000
/** Maximum number of requests waiting for their token's entry to be applied. */
const tokenWaitsMax = 1_000

export class AuthOperations {
  readonly #replica: AuthReplica
  readonly #platform: { readonly crypto: Crypto; readonly clock: Clock }
  readonly #passwords: PasswordCheck
  readonly #tokens: SimpleTokens
  readonly #jwt: JwtTokens | undefined
  readonly #bcryptCost: number | undefined
  #tokenWaits = 0

  /** Uses simple tokens if `jwt` is undefined. */
  constructor(
    platform: { readonly crypto: Crypto; readonly clock: Clock },
    options: { readonly replica: AuthReplica; readonly jwt: JwtTokens | undefined } & AuthTuning,
  ) {
    this.#platform = platform
    this.#replica = options.replica
    this.#jwt = options.jwt
    this.#bcryptCost = options.bcryptCost
    this.#passwords = new PasswordCheck(platform.crypto)
    this.#tokens = new SimpleTokens({
      nowMs: () => exactClock(platform.clock).monotonicMs(),
      ...(options.tokenTtlMs === undefined ? {} : { ttlMs: options.tokenTtlMs }),
    })
  }

  /** Issues and revokes this member's tokens according to the applied entries. */
  applied(entries: readonly EntryOutcome[]): void {
    for (const { index, authActions } of entries)
      for (const action of authActions) this.#tokens.applied(action, index)
  }

  /** A snapshot replaced the state. The entries that it skipped may have revoked any token. */
  replaced(): void {
    this.#tokens.clear()
  }

  get #state() {
    return this.#replica.machine.state
  }

  get isEnabled(): boolean {
    return this.#state.auth.isEnabled
  }

  /**
   * Authenticates a request without authorizing it. The caller is undefined if the request is anonymous or
   * auth is disabled. Responds synchronously unless the token's entry is not yet applied. Errors:
   * `invalid-auth-token`.
   */
  callerOf(credentials: Credentials, respond: (caller: Caller | StoreError | undefined) => void): void {
    if (!this.isEnabled) {
      respond(undefined)
      return
    }
    const { token, commonName } = credentials
    if (token !== undefined && token !== '') this.#callerOfToken(token, respond)
    else respond(this.callerOfCertificate(commonName))
  }

  /** Returns the caller for a verified certificate's common name, if any. */
  callerOfCertificate(commonName: string | undefined): Caller | undefined {
    return commonName === undefined ? undefined : this.#now(commonName)
  }

  #now(user: string): Caller {
    return { user, authRevision: this.#state.auth.revision }
  }

  #callerOfToken(token: string, respond: (caller: Caller | StoreError) => void): void {
    if (this.#jwt !== undefined) {
      respond(this.#jwt.callerOf(token) ?? invalidToken())
      return
    }
    const use = () => {
      const user = this.#tokens.use(token)
      respond(user === undefined ? invalidToken() : this.#now(user))
    }
    const index = indexOfToken(token)
    const lead = index === undefined ? Number.POSITIVE_INFINITY : index - this.#state.index
    if (index === undefined || lead > tokenLeadMax || (lead > 0 && this.#tokenWaits >= tokenWaitsMax)) {
      respond(invalidToken())
    } else if (lead <= 0) {
      use()
    } else {
      this.#awaitToken(index, use, respond)
    }
  }

  #awaitToken(index: number, use: () => void, respond: (error: StoreError) => void): void {
    this.#tokenWaits += 1
    const done = (then: () => void) => () => {
      this.#tokenWaits -= 1
      then()
    }
    this.#replica.atIndex(
      index,
      done(use),
      done(() => respond(invalidToken())),
    )
  }

  /** Checks method-level access. The operation itself checks access to keys. */
  refusal(right: MethodAccess, caller: Caller | undefined): StoreError | undefined {
    const { auth } = this.#state
    if (!auth.isEnabled || right === 'open') return undefined
    return this.#caught(() => (right === 'user' ? auth.checkUser(caller) : auth.checkAdmin(caller)))
  }

  /** Returns an error if the caller may not read or watch the range. */
  readRefusal(
    request: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array | undefined },
    caller: Caller | undefined,
  ): StoreError | undefined {
    return this.#caught(() => checkRead(this.#state, caller, request))
  }

  // ── Changes ───────────────────────────────────────────────────────────────────────────────────────

  /** Authorizes and proposes an action. Unauthorized requests never reach the log. */
  #change(caller: Caller | undefined, action: AuthAction, respond: Responder<AuthRevision>): void {
    const error = this.#caught(() => this.#state.auth.checkAdmin(caller))
    if (error) {
      respond(error)
      return
    }
    this.#replica.propose(commandAs(caller, { kind: 'auth', action }), (result) =>
      respond(result instanceof Error ? result : { revision: result.revision }),
    )
  }

  /** Returns the StoreError that `check` throws, if any. */
  #caught(check: () => void): StoreError | undefined {
    try {
      check()
      return undefined
    } catch (error) {
      if (error instanceof StoreError) return error
      throw error
    }
  }

  enable(caller: Caller | undefined, respond: Responder<AuthRevision>): void {
    this.#change(caller, { type: 'enable' }, respond)
  }

  disable(caller: Caller | undefined, respond: Responder<AuthRevision>): void {
    this.#change(caller, { type: 'disable' }, respond)
  }

  /** An undefined `password` creates a user without one (etcd's `no_password`). */
  userAdd(
    request: { readonly user: string; readonly password: string | undefined },
    caller: Caller | undefined,
    respond: Responder<AuthRevision>,
  ): void {
    const { user, password } = request
    if (password === undefined) {
      this.#change(caller, { type: 'user-add', user, passwordHash: undefined }, respond)
      return
    }
    this.#withHash({ caller, password }, respond, (passwordHash) =>
      this.#change(caller, { type: 'user-add', user, passwordHash }, respond),
    )
  }

  userChangePassword(
    request: { readonly user: string; readonly password: string },
    caller: Caller | undefined,
    respond: Responder<AuthRevision>,
  ): void {
    this.#withHash({ caller, password: request.password }, respond, (passwordHash) =>
      this.#change(caller, { type: 'user-change-password', user: request.user, passwordHash }, respond),
    )
  }

  #withHash(
    { caller, password }: { readonly caller: Caller | undefined; readonly password: string },
    respond: Responder<AuthRevision>,
    use: (hash: string) => void,
  ): void {
    // Authorize first, because hashing is expensive.
    const error = this.#caught(() => this.#state.auth.checkAdmin(caller))
    if (error) {
      respond(error)
      return
    }
    const cost = this.#bcryptCost === undefined ? {} : { cost: this.#bcryptCost }
    this.#platform.crypto.hashPassword({ password, ...cost }, (result) => {
      if (result instanceof PasswordError) respond(passwordError(result))
      else use(result)
    })
  }

  userDelete(user: string, caller: Caller | undefined, respond: Responder<AuthRevision>): void {
    this.#change(caller, { type: 'user-delete', user }, respond)
  }

  userGrantRole(
    request: { readonly user: string; readonly role: string },
    caller: Caller | undefined,
    respond: Responder<AuthRevision>,
  ): void {
    this.#change(caller, { type: 'user-grant-role', ...request }, respond)
  }

  userRevokeRole(
    request: { readonly user: string; readonly role: string },
    caller: Caller | undefined,
    respond: Responder<AuthRevision>,
  ): void {
    this.#change(caller, { type: 'user-revoke-role', ...request }, respond)
  }

  roleAdd(role: string, caller: Caller | undefined, respond: Responder<AuthRevision>): void {
    this.#change(caller, { type: 'role-add', role }, respond)
  }

  roleDelete(role: string, caller: Caller | undefined, respond: Responder<AuthRevision>): void {
    this.#change(caller, { type: 'role-delete', role }, respond)
  }

  /** `permission` is undefined if the request omitted it. */
  roleGrantPermission(
    request: { readonly role: string; readonly permission: Permission | undefined },
    caller: Caller | undefined,
    respond: Responder<AuthRevision>,
  ): void {
    const { role, permission } = request
    if (permission === undefined) {
      respond(new StoreError('permission-not-given', `no permission is given for role ${role}`))
      return
    }
    this.#change(caller, { type: 'role-grant-permission', role, permission }, respond)
  }

  roleRevokePermission(
    request: { readonly role: string; readonly key: string; readonly rangeEnd: string },
    caller: Caller | undefined,
    respond: Responder<AuthRevision>,
  ): void {
    this.#change(caller, { type: 'role-revoke-permission', ...request }, respond)
  }

  // ── Queries ───────────────────────────────────────────────────────────────────────────────────────

  #query<T>(respond: Responder<T & AuthRevision>, read: () => T): void {
    this.#replica.read(false, respond, () => ({ revision: this.#state.mvcc.revision, ...read() }))
  }

  /** Requires no user, because clients call it to learn whether they need one. */
  status(respond: Responder<AuthStatus>): void {
    this.#query(respond, () => {
      const { isEnabled, revision } = this.#state.auth
      return { isEnabled, authRevision: revision }
    })
  }

  userList(
    caller: Caller | undefined,
    respond: Responder<AuthRevision & { readonly users: readonly string[] }>,
  ): void {
    this.#query(respond, () => {
      this.#state.auth.checkAdmin(caller)
      return { users: this.#state.auth.userNames() }
    })
  }

  roleList(
    caller: Caller | undefined,
    respond: Responder<AuthRevision & { readonly roles: readonly string[] }>,
  ): void {
    this.#query(respond, () => {
      this.#state.auth.checkAdmin(caller)
      return { roles: this.#state.auth.roleNames() }
    })
  }

  /** Root can get any user. Others can get only themselves. */
  userGet(
    user: string,
    caller: Caller | undefined,
    respond: Responder<AuthRevision & { readonly roles: readonly string[] }>,
  ): void {
    this.#query(respond, () => {
      const { auth } = this.#state
      if (caller?.user !== user) auth.checkAdmin(caller)
      const found = auth.user(user)
      if (found === undefined) throw new StoreError('user-not-found', `user ${user} does not exist`)
      return { roles: found.roles }
    })
  }

  /** Root can get any role. Others can get only their own roles. */
  roleGet(
    role: string,
    caller: Caller | undefined,
    respond: Responder<AuthRevision & { readonly permissions: readonly Permission[] }>,
  ): void {
    this.#query(respond, () => {
      const { auth } = this.#state
      const isOwn = caller !== undefined && auth.user(caller.user)?.roles.includes(role) === true
      if (!isOwn) auth.checkAdmin(caller)
      const found = auth.role(role)
      if (found === undefined) throw new StoreError('role-not-found', `role ${role} does not exist`)
      return { permissions: role === root ? [everything] : found.permissions }
    })
  }

  // ── Tokens ────────────────────────────────────────────────────────────────────────────────────────

  /** Errors: `auth-not-enabled`, `auth-failed` (for any bad credential), `too-many-requests`. */
  authenticate(
    request: { readonly user: string; readonly password: string },
    respond: Responder<AuthRevision & { readonly token: string }>,
  ): void {
    this.#attempt(request, attemptsMax, respond)
  }

  #attempt(
    request: { readonly user: string; readonly password: string },
    attemptsLeft: number,
    respond: Responder<AuthRevision & { readonly token: string }>,
  ): void {
    this.#replica.read<{ readonly hash: string; readonly authRevision: number }>(
      false,
      (found) => {
        if (found instanceof Error) {
          respond(found)
          return
        }
        this.#passwords.verify({ password: request.password, hash: found.hash }, (result) => {
          if (result instanceof PasswordError) respond(passwordError(result))
          else if (!result) respond(authFailed())
          else
            this.#issue(request.user, found.authRevision, respond, () =>
              this.#again(request, attemptsLeft, respond),
            )
        })
      },
      () => {
        const { auth } = this.#state
        if (!auth.isEnabled) throw new StoreError('auth-not-enabled', 'auth is disabled; no token is needed')
        const hash = auth.user(request.user)?.passwordHash
        if (hash === undefined) throw authFailed()
        return { hash, authRevision: auth.revision }
      },
    )
  }

  #again(
    request: { readonly user: string; readonly password: string },
    attemptsLeft: number,
    respond: Responder<AuthRevision & { readonly token: string }>,
  ): void {
    if (attemptsLeft > 1) this.#attempt(request, attemptsLeft - 1, respond)
    else
      respond(
        new StoreError('auth-old-revision', 'users changed repeatedly during the password check; try again'),
      )
  }

  #issue(
    user: string,
    authRevision: number,
    respond: Responder<AuthRevision & { readonly token: string }>,
    again: () => void,
  ): void {
    const tokenPrefix = newTokenPrefix({ bytes: (length) => this.#platform.crypto.randomBytes(length) })
    const action = { type: 'authenticate', user, tokenPrefix } as const
    this.#replica.propose({ kind: 'auth', action }, (result) => {
      if (result instanceof Error) {
        respond(result)
      } else if (result.auth?.revision !== authRevision) {
        again()
      } else {
        const token = this.#jwt?.issue({ user, authRevision }) ?? tokenOf(tokenPrefix, result.auth.index)
        respond(token instanceof StoreError ? token : { revision: result.revision, token })
      }
    })
  }
}

/** The permission that etcd reports for the root role. */
const everything: Permission = { type: 'readwrite', key: '', rangeEnd: '\0' }

function invalidToken(): StoreError {
  return new StoreError('invalid-auth-token', 'the token is unknown or expired: authenticate again')
}

function authFailed(): StoreError {
  return new StoreError('auth-failed', 'invalid user name or password')
}

function passwordError(error: PasswordError): StoreError {
  return error.code === 'busy'
    ? new StoreError('too-many-requests', error.message)
    : new StoreError('unavailable', error.message)
}
