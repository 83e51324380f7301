/** Performs a list of actions through real or simulated clients. */
import { namespaces } from '../../lib/api/core/namespace.ts'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { ApiError, isNotFound } from '../../lib/api/meta/status.ts'
import { type ComponentClient, splitKey } from '../../lib/client/index.ts'
import { defined } from '../../lib/platform/assert.ts'
import { DeadlineExceeded, sleep } from '../../lib/platform/clock.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { ReadProblem } from '../checkers/audit/read-checks.ts'
import { type UserAction, describeAction, variantsOf, verbOf, workloadsOf } from './actions.ts'
import { hold } from './manifests.ts'
import { Abandoned } from './requests.ts'
import { SimUser, type UserContext } from './user.ts'
import type { SimWorkload } from './workload.ts'

const retryMs = 250

export interface UsersOptions extends Omit<UserContext, 'expect'> {
  readonly clients: readonly ComponentClient[]
  readonly actions: readonly UserAction[]
  /** Each workload's namespace is this prefix followed by the workload's name. */
  readonly prefix: string
}

export class Users {
  /** The number of actions that completed without an error. */
  successCount = 0
  readonly #options: UsersOptions
  readonly #context: UserContext
  #actionCount = 0
  readonly #expectations: (() => ReadProblem)[] = []

  constructor(options: UsersOptions) {
    this.#options = options
    this.#context = { ...options, expect: (find) => this.#expectations.push(find) }
  }

  /** Creates the namespaces and whatever else the actions assume. */
  async setUp(): Promise<void> {
    await this.#forEachWorkload(async (user, workload) => {
      await user.ensure(namespaces, user.namespace)
      await user.ensure(serviceAccounts, 'default')
      await workload.setUp?.(user)
    })
    for (const { name, checkSetUp } of workloadsOf(this.#options.actions))
      for (const index of checkSetUp ? this.#options.clients.keys() : [])
        await this.#repeat(async () => checkSetUp?.(this.#user(name, index, 'setup')))
  }

  /** Starts each action at its time after `startMs`, or at once if that has passed. */
  async act(startMs: number, actions: readonly UserAction[] = this.#options.actions): Promise<void> {
    const { platform, signal } = this.#options
    const { clock, log } = platform
    const perform = async (action: UserAction): Promise<void> => {
      await sleep(clock, Math.max(0, startMs + action.atMs - clock.monotonicMs()), signal)
      log.info(describeAction(action))
      this.#actionCount += 1
      const user = this.#user(action.workload, action.user, String(this.#actionCount), variantsOf(action))
      if (await this.#succeeds(verbOf(action).run(user, action.values))) this.successCount += 1
    }
    await Promise.all(actions.map(perform))
  }

  /** Removes what would keep the cluster from converging. */
  async finish(): Promise<void> {
    await this.#forEachWorkload(async (user, workload) => workload.finish?.(user))
    await this.release((act) => this.#repeat(act))
  }

  /** Removes the users' finalizer from all objects. */
  async release(run: (act: () => Promise<unknown>) => Promise<unknown> = (act) => act()): Promise<void> {
    const { objects, prefix } = this.#options
    const held = objects.changes.filter(
      ({ key, after }) => key.startsWith(prefix) && after?.metadata.finalizers?.includes(hold),
    )
    for (const { kind, key } of new Map(
      held.map((change) => [`${change.kind.kind} ${change.key}`, change]),
    ).values()) {
      const { name, namespace = '' } = splitKey(key)
      // Custom resources have no strategic merge patch.
      const [type, metadata] = kind.schema
        ? (['merge', { finalizers: null }] as const)
        : (['strategic', { '$deleteFromPrimitiveList/finalizers': [hold] }] as const)
      const client = this.#user('', 2, 'finish').in(namespace).of(kind)
      await run(() =>
        client.patch(name, { metadata }, { type }).catch((error: unknown) => {
          if (!isNotFound(error)) throw error
        }),
      )
    }
  }

  /**
   * Describes an expectation of an action that is not met yet, such as an informer that has not caught up.
   */
  findProblem(): ReadProblem {
    return this.#expectations.map((find) => find()).find((problem) => problem !== undefined)
  }

  #user(workload: string, index: number, serial: string, variants?: SimUser['variants']): SimUser {
    const { clients, prefix } = this.#options
    return new SimUser(
      this.#context,
      defined(clients[index % clients.length], 'a client'),
      `${prefix}${workload}`,
      serial,
      variants,
    )
  }

  async #forEachWorkload(act: (user: SimUser, workload: SimWorkload) => Promise<unknown>): Promise<void> {
    await Promise.all(
      workloadsOf(this.#options.actions).map((workload) =>
        this.#repeat((attempt) => act(this.#user(workload.name, attempt, `setup-${attempt}`), workload)),
      ),
    )
  }

  async #repeat(act: (attempt: number) => Promise<unknown>): Promise<void> {
    const { platform, signal } = this.#options
    for (let attempt = 0; !(await this.#succeeds(act(attempt))); attempt += 1)
      await sleep(platform.clock, retryMs, signal)
  }

  async #succeeds(request: Promise<unknown>): Promise<boolean> {
    try {
      await request
      return true
    } catch (error) {
      if (![ApiError, NetworkError, DeadlineExceeded, Abandoned].some((type) => error instanceof type))
        throw error
      this.#options.platform.log.debug('a request failed', { error })
      return false
    }
  }
}
