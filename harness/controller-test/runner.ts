/** Gives each run a cluster with the manifests applied and a place for the controller. */
import { availableParallelism } from 'node:os'
import { connect } from 'node:tls'
import { leases } from '../../lib/api/coordination/lease.ts'
import { defined } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import type { ClusterBackend } from '../../cluster/library/backend.ts'
import { type OpenConnection, openConnection } from '../../cluster/library/clients/connection.ts'
import { type Launcher, ManagedController } from '../../cluster/library/clients/managed-controller.ts'
import { StateObserver } from '../../cluster/library/clients/state-observer.ts'
import { openSnapshot, type LibrarySnapshot } from '../../cluster/library/snapshot.ts'
import { openLibraryCluster } from '../../cluster/library/start-cluster.ts'
import type { Cluster } from '../../cluster/library/types.ts'
import type { Config } from './config.ts'
import type { MonitorParts } from './monitor.ts'
import { combinePodRules, defaultPodRules } from './pod-rules.ts'
import { missingThings, unreachableText } from './project/missing-things.ts'
import { type ProjectMount, mountsOf } from './project/mounts.ts'
import { placeholderPod, redirectServices, StandIn, type StandInParts } from './project/stand-in.ts'
import { namespaceProblem, ControllerSandbox, type SandboxOptions } from './sandbox/sandbox.ts'
import { isLock, Normalizer } from './snapshot.ts'
import { ControllerTrial, type TrialPlan, type TrialResult } from './trial.ts'
import type { UnfinishedRun } from './unfinished-run.ts'

interface Placement {
  /** Undefined if the controller simply runs on the machine. */
  readonly sandbox: (SandboxOptions & { readonly mounts: readonly ProjectMount[] }) | undefined
  readonly jobs: number
  readonly notes: readonly string[]
}

interface RunnerConfig extends Config {
  /** Called as soon as a fault-free run shows that the controller lacks something. */
  readonly onAdvice?: (text: string) => void
}

const handshakeTimeoutMs = 5000

export class Runner {
  runs = 0
  /** The trace of the first run that ended without a verdict. */
  inconclusiveTrace: TrialResult['trace'] | undefined
  /** The runs that were in progress when the test ended, as they were at that moment. */
  readonly unfinished: UnfinishedRun[] = []
  readonly placement: Placement
  readonly #config: RunnerConfig
  readonly #permits: Semaphore
  readonly #normalizer: Normalizer
  readonly #idle: ControllerSandbox[] = []
  readonly #pending = new Set<Promise<unknown>>()
  #installed: Promise<LibrarySnapshot> | undefined
  /** The cluster after the controller's first start, in which the controller may have generated keys. */
  #initialized: LibrarySnapshot | undefined

  private constructor(config: RunnerConfig, placement: Placement) {
    this.#config = config
    this.placement = placement
    this.#normalizer = new Normalizer(config.ignore)
    this.#permits = new Semaphore(placement.jobs)
  }

  /** @throws Error if stubs are wanted and the machine cannot provide them */
  static async create(config: RunnerConfig): Promise<Runner> {
    return new Runner(config, await placementOf(config))
  }

  /** @throws Error if the cluster or the controller does not start */
  run(
    text: string,
    { steps, settleMs, recoveryMs }: Pick<Config, 'steps' | 'settleMs' | 'recoveryMs'>,
    plan: TrialPlan,
  ): Promise<TrialResult> {
    const { signal, onProgress } = this.#config
    const run = this.#permits.run(async () => {
      signal?.throwIfAborted()
      this.runs += 1
      onProgress?.({ type: 'run', text })
      const options = this.placement.sandbox
      const sandbox = options && (this.#idle.pop() ?? (await ControllerSandbox.open(options)))
      try {
        return await this.#runIn(sandbox, { ...this.#config, steps, settleMs, recoveryMs }, plan)
      } finally {
        if (sandbox) this.#idle.push(sandbox)
      }
    }, signal)
    this.#pending.add(run)
    return run.finally(() => this.#pending.delete(run))
  }

  /** Waits for the runs in progress, and ends the processes that are kept between runs. */
  async release(): Promise<void> {
    while (this.#pending.size > 0) await Promise.allSettled(this.#pending)
    await Promise.all(this.#idle.splice(0).map((sandbox) => sandbox.close()))
  }

  async #runIn(
    sandbox: ControllerSandbox | undefined,
    config: Config,
    plan: TrialPlan,
  ): Promise<TrialResult> {
    const { project } = config
    const isCold = plan.isCold || plan.perturbations?.some(({ step }) => step === 0)
    this.#installed ??= install(config)
    const podRules = combinePodRules([
      defaultPodRules,
      config.steps[0]?.podRules,
      config.cluster.defaultAnnotations,
    ])
    const { cluster, backend } = await openLibraryCluster({
      ...config.cluster,
      from: (!isCold && this.#initialized) || (await this.#installed),
      defaultAnnotations: podRules,
      seed: plan.seed,
    })
    const cleanups: (() => unknown)[] = [() => cluster.close()]
    let trial: ControllerTrial | undefined
    let result: TrialResult | undefined
    try {
      const pod = project && (await placeholderPod(cluster, project))
      if (project && sandbox) await redirectServices(cluster, project, sandbox)
      await shiftRevisions(cluster, plan.seed)
      const observer = new StateObserver(backend.store())
      await backend.track(observer.start())
      for (const [name, invariant] of Object.entries(config.invariants ?? {}))
        observer.addInvariant(name, invariant)
      const connection = await openConnection(backend, config)
      cleanups.push(connection.close)
      const { controller, standIn } = sandbox
        ? this.#sandboxed(backend, connection, { sandbox, observer, pod })
        : { controller: new ManagedController(backend.platform, connection, config.controller) }
      cleanups.push(() => controller.stop())
      const ports = project?.webhookPorts.map((port) => sandbox?.hostPortOf(port) ?? port) ?? []
      const realClocks = config.cluster.isolation === 'sim' ? [] : [createNodeClock()]
      const parts: MonitorParts = {
        proxy: connection.proxy,
        controller,
        observer,
        normalizer: this.#normalizer,
        clock: backend.platform.clock,
        podRules,
        onChange: ({ object: { kind, metadata } }) => {
          if (/^(Secret|ConfigMap)$/.test(kind) && metadata.namespace === pod?.metadata.namespace)
            standIn?.refresh()
        },
        onOutput: (line) => {
          if (!plan.perturbations) for (const text of missingThings([line])) this.#config.onAdvice?.(text)
        },
        isServing: async () => (await Promise.all(ports.map(acceptsTls))).every(Boolean),
        sleep: (ms) => backend.track(sleepOnAll([backend.platform.clock, ...realClocks], ms)),
      }
      trial = new ControllerTrial(config, plan, parts)
      cleanups.push(this.#keepIfCutShort(trial))
      result = await trial.run(cluster, async ({ writes }) => {
        // Take no snapshot if the controller holds a lock in a ConfigMap or an Endpoints, which would stay
        // held in later runs. A Lease does no harm, because snapshots omit Leases.
        const isUseful = project && plan.isCold && writes.length > 0 && !observer.objects.some(isLock)
        if (isUseful) this.#initialized ??= await openSnapshot(await cluster.snapshot())
      })
      return result
    } finally {
      if (!result || result.inconclusiveReason || result.problems[0]?.type === 'step failed')
        this.inconclusiveTrace ??= trial?.trace
      for (const cleanup of cleanups.reverse()) await cleanup()
    }
  }

  #keepIfCutShort(trial: ControllerTrial): () => void {
    const keep = (): void => {
      this.unfinished.push(trial.soFar())
    }
    this.#config.signal?.addEventListener('abort', keep)
    return () => this.#config.signal?.removeEventListener('abort', keep)
  }

  /** A controller that starts in the sandbox, and as the Deployment's container if there is one. */
  #sandboxed(
    { platform }: ClusterBackend,
    connection: OpenConnection,
    {
      sandbox,
      observer,
      pod,
    }: Pick<StandInParts, 'sandbox' | 'observer'> & Partial<Pick<StandInParts, 'pod'>>,
  ): { readonly controller: ManagedController; readonly standIn?: StandIn | undefined } {
    const { project, controller: program } = this.#config
    const { gateway, token = '' } = connection
    const { kubeconfig, certificateAuthority } = defined(gateway, 'the gateway')
    const parts = {
      sandbox,
      observer,
      mounts: this.placement.sandbox?.mounts ?? [],
      credentials: { token, certificateAuthority },
    }
    const standIn = project && pod && new StandIn({ ...parts, project, pod })
    const launchOf: Launcher = (command) => standIn?.launch(command) ?? sandbox.launch({ command })
    const controller = new ManagedController(platform, connection, program, launchOf)
    sandbox.attach(kubeconfig, (target) =>
      controller.log(unreachableText(target, observer.state.list('Service'))),
    )
    return { controller, standIn }
  }
}

/** The state from which every run starts. */
async function install({ cluster: settings, manifests, project }: Config): Promise<LibrarySnapshot> {
  const { cluster } = await openLibraryCluster({ ...settings, manifests, defaultAnnotations: undefined })
  try {
    if (project) await placeholderPod(cluster, project)
    await cluster.apply(...(project?.webhookConfigurations ?? []))
    return await openSnapshot(await cluster.snapshot())
  } finally {
    await cluster.close()
  }
}

async function placementOf({
  controller,
  project,
  jobs,
  stubs = {},
  hostNetwork,
}: Config): Promise<Placement> {
  const isParallel = jobs !== undefined && jobs > 1
  const hasStubs = Object.keys(stubs).length > 0
  const wantsNetwork = !hostNetwork && (project !== undefined || hasStubs || isParallel)
  if (typeof controller === 'function' || !(project || wantsNetwork))
    return { sandbox: undefined, jobs: jobs ?? 1, notes: [] }
  const problem = await namespaceProblem()
  if (problem && hasStubs) throw new Error(`stubs need user namespaces, which are unavailable (${problem})`)
  const hasNetwork = wantsNetwork && !problem
  const { ports, livenessProbe, readinessProbe } = project?.workload.container ?? {}
  const servedPorts = project?.routes.map(({ targetPort }) => targetPort) ?? []
  const isExclusive =
    !hasNetwork && (servedPorts.length > 0 || Boolean(ports ?? livenessProbe ?? readinessProbe))
  // Run in parallel by default if the runs can reach no server outside their clusters, and so cannot affect
  // each other. A run is idle most of the time.
  const defaultJobs =
    project && hasNetwork && !hasStubs ? Math.min(4, Math.max(2, availableParallelism())) : 1
  const namespaces = problem ? 'none' : hasNetwork ? 'mounts and network' : 'mounts'
  return {
    sandbox: { namespaces, mounts: project ? mountsOf(project) : [], servedPorts, stubs },
    jobs: isExclusive ? 1 : (jobs ?? defaultJobs),
    notes: [
      problem &&
        `user namespaces are unavailable (${problem}), so the controller uses this machine's network and finds ` +
          'its volumes only through its arguments, its environment and $TMPDIR',
      isExclusive && isParallel && "runs take turns, because the controller listens on this machine's ports",
    ].filter((note) => typeof note === 'string'),
  }
}

/**
 * Whether a TLS handshake succeeds. A relay accepts any connection, so only a handshake shows that the server
 * behind it is up.
 */
function acceptsTls(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({
      host: '127.0.0.1',
      port,
      rejectUnauthorized: false,
      timeout: handshakeTimeoutMs,
    })
    socket.once('secureConnect', () => {
      resolve(true)
      socket.end()
    })
    socket.once('timeout', () => socket.destroy())
    socket.on('error', () => {})
    socket.once('close', () => resolve(false))
    socket.resume()
  })
}

async function sleepOnAll(clocks: readonly Clock[], durationMs: number): Promise<number> {
  const starts = clocks.map((clock) => ({ clock, startMs: clock.monotonicMs() }))
  await Promise.all(clocks.map((clock) => sleep(clock, durationMs)))
  return Math.min(...starts.map(({ clock, startMs }) => clock.monotonicMs() - startMs))
}

/** Makes resourceVersions differ between runs, so that fields derived from them are seen to vary. */
async function shiftRevisions({ client }: Cluster, seed: number): Promise<void> {
  const lease = {
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: { generateName: 'padding-' },
  } as const
  const length = seed % 2 === 0 ? 17 : 0
  await Promise.all(Array.from({ length }, () => client.resource(leases, 'kube-public').create(lease)))
}
