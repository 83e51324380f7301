/**
 * Deploys an application, gives each replica an address, and tests it under faults and planned disruptions.
 */
import { clusterInternals } from '../../../cluster/library/internals.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import { completed, type Fault, type Schedule, type WrittenSchedule } from '../../../lib/faults/fault.ts'
import { warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import type { Run } from '../../checkers/run.ts'
import { Belongings } from '../rollout/belongings.ts'
import { Disruptions } from '../rollout/disruptions.ts'
import { hasContent, Installation, type ReleaseContent } from '../rollout/installation.ts'
import { type PodCheck, requirePodCheck } from '../rollout/pod-checks.ts'
import type { CheckedSite } from '../rollout/settling.ts'
import { clientKey, defaultSelector } from '../rollout/site.ts'
import { isSchedule, needsSteps, type StepPlan } from '../rollout/step-plan.ts'
import {
  isPodClient,
  type PodClient,
  type TestedApplication,
  testInSteps,
  untilSettled,
} from '../rollout/step-test.ts'
import { ApplicationRun } from './application-run.ts'
import { requireRunnable } from './fault-log.ts'
import type { RecorderOptions } from './recorder.ts'
import { type Replica, ApplicationReplicas } from './replicas.ts'
import { type ReplicaClient, replicaAccesses, WriteTest } from './write-test.ts'

/** Omit the chart and the manifests for an application that you have installed yourself. */
export interface DeployOptions extends ReleaseContent {
  /**
   * A label selector for the replicas, such as `app=db`. Default: the namespace's pods, except those of Jobs.
   */
  readonly selector?: string
  /** The namespace of the replicas and of a Helm release. Default `default`. */
  readonly namespace?: string
  /** The name of the Helm release. Default: the name of the chart's directory. */
  readonly release?: string
  /**
   * Prepares each new set of ready pods, for example with a table. It is repeated while it throws. With a
   * `setup`, every test begins with new pods and claims, also if you have installed the application yourself.
   */
  readonly setup?: (replicas: readonly Replica[]) => unknown
  /** Passes in exactly one pod. The targets `primary` and `secondary` need it. */
  readonly primary?: PodCheck
  /** Passes in every pod once the application is ready for the next step, as when it has replicated. */
  readonly settled?: PodCheck
  /** With `false`, the replicas get no addresses on this machine. Clients in a pod need none. */
  readonly publish?: boolean
  /** Receives the reason why `primary` or `settled` does not pass yet, every ten seconds. */
  readonly onProgress?: (text: string) => void
}

export interface ApplicationClient extends RecorderOptions, ReplicaClient {}

export interface Application {
  readonly replicas: readonly Replica[]
  /** The replicas and their nodes, for `faults({ targets })`. They stay valid for every later `test`. */
  readonly targets: { readonly pods: readonly string[]; readonly nodes: readonly string[] }
  /**
   * Runs the clients during a timed schedule or a list of steps, waits for the recovery, and reads. It begins
   * with `reset` if another test has used the pods.
   * @throws Error if the application or the client does not work before the first fault
   */
  test(plan: WrittenSchedule | StepPlan, client: ApplicationClient | PodClient): Promise<Run>
  /**
   * Gives a StatefulSet of the manifests, or any application with a `setup`, new pods and claims on the same
   * nodes. Any other application keeps its data, and only its pods that have restarted are replaced.
   */
  reset(): Promise<void>
}

const optionNames = [
  'selector',
  'manifests',
  'namespace',
  'setup',
  'chart',
  'values',
  'set',
  'release',
  'primary',
  'settled',
  'publish',
  'onProgress',
] as const

/** Resolves when all replicas are ready, and have settled. @throws Error that says why they have not */
export async function deploy(cluster: Cluster, options: DeployOptions): Promise<Application> {
  const parts = await installReplicas(cluster, options)
  const { site, replicas } = parts
  const untilReady = async (): Promise<void> => {
    if (site.primary ?? site.settled) await untilSettled(site, options.onProgress)
  }
  await untilReady()
  const inheritance = replicas.renewsData
    ? 'this test began with new pods and claims; whatever you have prepared after deploy belongs in its option setup'
    : 'this test began with the data of the earlier tests; with the option setup of deploy, each gets new claims'
  let state: 'deployed' | 'used' | 'reset' = 'deployed'
  const reset = async (): Promise<void> => {
    state = 'used'
    await replicas.renew()
    await untilReady()
    state = 'reset'
  }
  return {
    get replicas() {
      return replicas.current
    },
    get targets() {
      return { pods: replicas.targets, nodes: replicas.nodes }
    },
    reset,
    test: async (written, client) => {
      const plan = requireTestArguments(written, client, options)
      const isPlain = isSchedule(plan) && !needsSteps(plan) && !isPodClient(client)
      if (isPlain) await requireRunnable(cluster, plan)
      const application = { ...parts, advice: state !== 'deployed' && !options.setup ? [inheritance] : [] }
      await replicas.update()
      if (state === 'used') await reset()
      state = 'used'
      const current = isSchedule(plan) ? plan.map((fault) => withCurrentTargets(fault, replicas)) : plan
      const title = client.title ?? options.selector ?? site.namespace
      if (isPlain && isSchedule(current)) return testSchedule(application, current, { ...client, title })
      return testInSteps(application, current, { ...client, title })
    },
  }
}

async function installReplicas(
  cluster: Cluster,
  options: DeployOptions,
): Promise<Omit<TestedApplication, 'advice'>> {
  const internals = clusterInternals.get(cluster)
  if (internals === undefined) throw new RangeError('deploy expects the cluster of startCluster()')
  requireDeployOptions(options)
  const { selector = defaultSelector, manifests = [], namespace = 'default', primary, settled } = options
  const belongings =
    internals.cleanups && hasContent(options) ? new Belongings(cluster, internals, namespace) : undefined
  const site: CheckedSite = {
    belongings,
    cluster,
    internals,
    namespace,
    selector: options.selector === undefined ? selector : `${selector},!${clientKey}`,
    primary,
    settled,
    replicas: () => replicas.findPods().then(() => replicas.current),
  }
  const installation = new Installation(site, options)
  const install = (): Promise<void> => installation.install(options)
  const replicas = await ApplicationReplicas.deploy({
    ...options,
    cluster,
    selector,
    manifests,
    namespace,
    belongings,
    install,
  })
  return { site, replicas, disruptions: new Disruptions(site, installation), acknowledged: new Set() }
}

async function testSchedule(
  { site: { cluster }, replicas, acknowledged, advice }: TestedApplication,
  schedule: Schedule,
  { write, read, ...options }: ApplicationClient,
): Promise<Run> {
  const run = new ApplicationRun(cluster, options, replicas)
  const accesses = () => replicaAccesses(replicas, { write, read })
  const test = new WriteTest({ cluster, replicas, run, accesses }, acknowledged)
  await test.prepare(advice)
  await run.run(schedule, test.writers)
  await test.finish()
  return run.result()
}

function requireDeployOptions(options: DeployOptions): void {
  warnOfUnknownOptions('deploy', options, optionNames)
  const { selector, chart, manifests, setup, primary, settled } = options ?? {}
  const mayOmitSelector = selector === undefined && (chart ?? manifests) !== undefined
  if (!mayOmitSelector && (typeof selector !== 'string' || selector === ''))
    throw new RangeError("deploy needs a selector for the replicas, such as { selector: 'app=db' }")
  if (!['undefined', 'function'].includes(typeof setup))
    throw new RangeError('deploy needs a function as its setup')
  requirePodCheck('primary', primary)
  requirePodCheck('settled', settled)
}

/** @returns the plan, with the defaults of a schedule filled in */
function requireTestArguments(
  plan: WrittenSchedule | StepPlan,
  client: ApplicationClient | PodClient,
  { publish }: DeployOptions,
): Schedule | StepPlan {
  const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null
  const isInPod = isObject(client) && isPodClient(client)
  const hasFunctions =
    isObject(client) &&
    !isPodClient(client) &&
    [client.write, client.read].every((one) => typeof one === 'function')
  if (!isObject(plan) || 'kind' in plan || !(isInPod || hasFunctions))
    throw new RangeError('test(schedule, { write, read }) needs a list of faults, and both functions')
  if (hasFunctions && publish === false)
    throw new RangeError('write and read need the addresses that publish: false has left out')
  return 'length' in plan ? completed(plan) : plan
}

function withCurrentTargets(fault: Fault, replicas: ApplicationReplicas): Fault {
  // `faults.run` refuses a malformed fault, and says why.
  const current = (name: string): string => (typeof name === 'string' ? replicas.currentTarget(name) : name)
  const renamed = { ...fault, target: current(fault?.target) }
  if (renamed.kind !== 'split' || ![renamed.with, renamed.from].every(Array.isArray)) return renamed
  return { ...renamed, with: renamed.with.map(current), from: renamed.from.map(current) }
}
