/**
 * Enables auth during the faults, and then keeps adding users who log in. A new token must work on all
 * members. Once a user is deleted or has a new password, no member may accept the old token or password.
 */
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import { GrpcError, grpcCodes } from '../../../../lib/platform/grpc.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import * as auth from '../../../../store/etcd-protocol/auth.ts'
import { PutRequest, EtcdRangeRequest } from '../../../../store/etcd-protocol/kv.ts'
import { bytesOf } from '../../../../store/model/key-space.ts'
import type { Simulation } from '../../run/simulation.ts'
import { clientName, type SimStoreCluster } from './cluster.ts'

const timeoutMs = 300
const pauseMsMax = 100
const validMax = 3
const recoverWithinMs = 30_000
const key = bytesOf('/tokens')

interface Login {
  readonly name: string
  readonly token: string
}

export class TokenClient {
  readonly #simulation: Simulation
  readonly #store: SimStoreCluster
  readonly #random: Random
  readonly #prefix: string
  #users = 0
  readonly #valid: Login[] = []
  readonly #revoked: Login[] = []

  constructor(simulation: Simulation, store: SimStoreCluster, random: Random, prefix: string) {
    this.#simulation = simulation
    this.#store = store
    this.#random = random
    this.#prefix = prefix
  }

  async run(untilMs: number): Promise<void> {
    const simulation = this.#simulation
    await simulation.eventually('auth to be enabled', untilMs + recoverWithinMs, async () => {
      // Add a user for the other clients' certificate, so that they keep full access once auth is enabled.
      for (const name of ['root', clientName]) await this.#addUser(name)
      await this.#call('Auth/AuthEnable', new Uint8Array(0))
      return undefined
    })
    while (simulation.world.nowMs < untilMs) {
      await this.#turn().catch(unlessRefused)
      await simulation.sleep(this.#random.int(pauseMsMax))
    }
    await simulation.eventually('a token that all members accept', recoverWithinMs, async () => {
      const { token } = await this.#logIn()
      for (const member of this.#store.names) await this.#use(token, member)
      return undefined
    })
    sometimes('store: tokens are revoked', this.#revoked.length > 0)
    for (const login of this.#revoked)
      for (const member of this.#store.names) await this.#expectRefusal(login, member)
  }

  /**
   * Logs in as a new user, or revokes an earlier one. Each user is revoked only once, so that a second
   * revocation cannot hide that a member skipped the first.
   */
  async #turn(): Promise<void> {
    const login = this.#valid.length >= validMax ? this.#valid.shift() : undefined
    if (login === undefined) {
      this.#valid.push(await this.#logIn())
      return
    }
    const { name } = login
    await (this.#random.int(3) === 0
      ? this.#call('Auth/UserDelete', auth.NameRequest.encode({ name }))
      : this.#call(
          'Auth/UserChangePassword',
          auth.UserChangePasswordRequest.encode({ name, password: 'new' }),
        ))
    this.#revoked.push(login)
    if (this.#random.int(3) === 0) await this.#expectRefusal(login, pick(this.#random, this.#store.names))
  }

  /** Adds a user with the role `root`, whose password is its name. */
  async #addUser(name: string): Promise<void> {
    await this.#call('Auth/UserAdd', auth.UserAddRequest.encode({ name, password: name })).catch(unlessExists)
    await this.#call('Auth/UserGrantRole', auth.UserGrantRoleRequest.encode({ user: name, role: 'root' }))
  }

  async #logIn(): Promise<Login> {
    this.#users += 1
    const name = `${this.#prefix}-${this.#users}`
    await this.#addUser(name)
    return { name, token: await this.#authenticate(name) }
  }

  async #authenticate(name: string, member?: string): Promise<string> {
    const request = auth.AuthenticateRequest.encode({ name, password: name })
    return auth.AuthenticateResponse.decode(await this.#call('Auth/Authenticate', request, member)).token
  }

  async #expectRefusal({ name, token }: Login, member: string): Promise<void> {
    const what = this.#random.int(4) > 0 ? 'token' : 'password'
    await (what === 'token' ? this.#use(token, member) : this.#authenticate(name, member)).then(
      () => this.#simulation.violate('tokens', `${member} accepted the revoked ${what} of ${name}`),
      unlessRefused,
    )
  }

  #use(token: string, member: string): Promise<unknown> {
    return this.#random.int(2) === 0
      ? this.#call('KV/Put', PutRequest.encode({ key, value: key }), member, { token })
      : this.#call('KV/Range', EtcdRangeRequest.encode({ key }), member, { token })
  }

  #call(
    method: string,
    request: Uint8Array,
    member = this.#likelyMember(),
    metadata = {},
  ): Promise<Uint8Array> {
    return this.#store.withChannel(member, (channel) =>
      channel.unary(`/etcdserverpb.${method}`, request, { timeoutMs, metadata }),
    )
  }

  /**
   * Picks a member for a request. It is usually the leader, so that users keep changing while a follower is
   * cut off.
   */
  #likelyMember(): string {
    const any = pick(this.#random, this.#store.names)
    return this.#random.int(8) === 0 ? any : (this.#store.leader?.name ?? any)
  }
}

function unlessRefused(error: unknown): void {
  if (!(error instanceof GrpcError)) throw error
}

function unlessExists(error: unknown): void {
  const exists = error instanceof GrpcError && error.code === grpcCodes.failedPrecondition
  if (!exists || !error.message.includes('already exists')) throw error
}
