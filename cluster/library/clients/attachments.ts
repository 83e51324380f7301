/** The connections, controllers and invariants that a test has added to its cluster. */
import { ActiveFaults } from '../../../lib/faults/active/active-faults.ts'
import { applyAction } from '../../../lib/faults/active/commands.ts'
import { injectorOf, scheduledIn } from '../../../lib/faults/active/injector.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { warn, warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import type { ClusterBackend } from '../backend.ts'
import type { ProcessState } from '../types.ts'
import { type OpenConnection, openConnection } from './connection.ts'
import { ManagedController } from './managed-controller.ts'
import { StateObserver } from './state-observer.ts'
import type {
  ArmedFault,
  ClientFaults,
  Connection,
  ConnectOptions,
  Controller,
  ControllerProgram,
  Invariant,
  WriteSelector,
} from './types.ts'

const catchUpTimeoutMs = 5000

export class Attachments {
  readonly #backend: ClusterBackend
  readonly #connections: OpenConnection[] = []
  readonly #controllers = new Map<string, ManagedController>()
  /** Maps each fault that waits for a request to the text of the call that armed the fault. */
  readonly #armed = new Map<ArmedFault, string>()
  #observer: StateObserver | undefined
  #observerStarted: Promise<void> | undefined
  #isFailureReported = false

  constructor(backend: ClusterBackend) {
    this.#backend = backend
  }

  /**
   * The cluster's backend, extended so that faults can hit controllers, and `heal` also ends client faults.
   */
  extendedBackend(): ClusterBackend {
    const backend = this.#backend
    const faults = this.#controllerFaults()
    const inject = injectorOf(backend.platform.clock, scheduledIn(faults))
    return {
      ...backend,
      status: () => this.#status(),
      act: (action, names) =>
        names.some((name) => this.#controllers.has(name))
          ? applyAction(faults, action, names)
          : backend.act(action, names),
      inject: (fault) => (this.#controllers.has(fault.target) ? inject : backend.inject)(fault),
      heal: async () => {
        for (const { proxy } of this.#connections) proxy.faults.heal()
        await backend.heal()
        await faults.end(() => true)
      },
      close: () => this.#close(),
    }
  }

  async connect(options?: ConnectOptions): Promise<Connection> {
    const connection = await this.#open(options)
    return handleOf(connection, { faults: this.#faultsOf(connection) })
  }

  async #open(options: ConnectOptions = {}): Promise<OpenConnection> {
    warnOfUnknownOptions('a connection', options, ['serviceAccount'])
    const connection = await openConnection(this.#backend, options)
    this.#connections.push(connection)
    return connection
  }

  #faultsOf({ proxy }: OpenConnection): ClientFaults {
    return {
      ...proxy.faults,
      loseResponse: (write) => this.#expectHit('loseResponse', write, proxy.faults.loseResponse(write)),
      conflict: (write) => this.#expectHit('conflict', write, proxy.faults.conflict(write)),
      staleCache: (version) => this.#expectHit('staleCache', version, proxy.faults.staleCache(version)),
    }
  }

  async runController(
    name: string,
    program: ControllerProgram,
    options?: ConnectOptions,
  ): Promise<Controller> {
    if (name === 'leader' || (await this.#status()).some((process) => process.name === name))
      throw new Error(`cannot run controller ${name}: the name is already in use`)
    const connection = await this.#open(options)
    const controller = new ManagedController(this.#backend.platform, connection, program)
    await controller.start()
    this.#controllers.set(name, controller)
    const faults: Controller['faults'] = {
      ...this.#faultsOf(connection),
      crashAfter: (write) => this.#expectHit('crashAfter', write, connection.proxy.arm('crash', write)),
    }
    return handleOf(connection, { faults, output: controller.output })
  }

  async addInvariant(name: string, invariant: Invariant): Promise<void> {
    this.#observer ??= new StateObserver(this.#backend.store())
    this.#observerStarted ??= this.#backend.track(this.#observer.start())
    await this.#observerStarted
    await this.#catchUp(this.#observer)
    this.#observer.addInvariant(name, invariant)
    this.throwIfViolated()
  }

  /**
   * Checks no invariant during `work`. A reset, for example, passes through states that no client could
   * cause.
   */
  async suspendInvariants(work: () => Promise<void>): Promise<void> {
    const observer = this.#observer
    if (observer === undefined) return work()
    await this.#catchUp(observer)
    this.throwIfViolated()
    observer.isSuspended = true
    try {
      await work()
      await this.#catchUp(observer)
    } finally {
      observer.isSuspended = false
    }
  }

  throwIfViolated(): void {
    if (this.#observer?.failure === undefined) return
    this.#isFailureReported = true
    throw this.#observer.failure
  }

  #expectHit(name: string, argument: WriteSelector | string | undefined, fault: ArmedFault): ArmedFault {
    if (typeof argument === 'object') warnOfUnknownOptions(name, argument, ['verb', 'resource', 'nth'])
    this.#armed.set(fault, `${name}(${JSON.stringify(argument) ?? ''})`)
    return fault
  }

  async #catchUp(observer: StateObserver): Promise<void> {
    const { clock, track, sleep } = this.#backend
    const revision = await track(observer.storeRevision())
    const deadlineMs = clock.monotonicMs() + catchUpTimeoutMs
    while (observer.revision < revision && clock.monotonicMs() < deadlineMs) await sleep(5)
    if (observer.revision < revision)
      warn(`the invariants were checked only up to revision ${observer.revision} of ${revision}`)
  }

  async #status(): Promise<readonly ProcessState[]> {
    const controllers = Array.from(this.#controllers, ([name, { isRunning }]) => ({
      name,
      state: isRunning ? 'running' : 'down',
    }))
    return [...(await this.#backend.status()), ...controllers]
  }

  /**
   * A separate list for the faults of the user's controllers, which run in the test and not in the cluster.
   */
  #controllerFaults(): ActiveFaults {
    return new ActiveFaults(this.#backend.platform.clock, {
      layout: () => ({ processes: [...this.#controllers.keys()], machines: [] }),
      admit: async (fault) => {
        if (fault.kind === 'kill') return fault
        throw new Error(`cannot ${fault.kind} it: a controller can only be killed and started`)
      },
      apply: async ({ processes }) => {
        await Promise.all(
          Array.from(this.#controllers, ([name, one]) => (processes.has(name) ? one.stop() : one.start())),
        )
      },
    })
  }

  async #close(): Promise<void> {
    for (const controller of this.#controllers.values()) await controller.stop()
    for (const [{ hasFired }, call] of this.#armed) if (!hasFired) warn(`${call} hit no request`)
    // The observer cannot catch up if the test has left the store without a quorum, so a failure causes only
    // a warning.
    if (this.#observer)
      await this.#catchUp(this.#observer).catch((error: unknown) =>
        warn(`the invariants may have missed the last writes: ${messageOf(error)}`),
      )
    this.#observer?.close()
    for (const connection of this.#connections) await connection.close()
    await this.#backend.close()
    if (!this.#isFailureReported) this.throwIfViolated()
  }
}

/**
 * Builds the connection object that the user receives. `kubeconfigPath` is a getter, because it throws for a
 * cluster in virtual time, which has no kubeconfig.
 */
function handleOf<Own>(connection: OpenConnection, own: Own): Omit<Connection, 'faults'> & Own {
  return {
    client: connection.client,
    requests: connection.proxy.requests,
    get kubeconfigPath() {
      return connection.kubeconfigPath()
    },
    ...own,
  }
}
