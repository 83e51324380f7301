/** Validates the options of a controller test and loads its files, before anything is started. */
import { type LibrarySettings, librarySettingsOf } from '../../cluster/library/settings.ts'
import type { NamedObject } from '../../cluster/library/manifests.ts'
import { parsePerturbation, perturbationKinds } from './perturbation.ts'
import { combinePodRules, readPodRules } from './pod-rules.ts'
import { missingNamespaces, type Project, projectOf } from './project/project.ts'
import { render } from './project/render.ts'
import { findWorkload } from './project/workload.ts'
import { isUndefinedKind, placeSamples } from './samples/generate.ts'
import { stepFiles } from './samples/outline.ts'
import { readScenario, type PreparedStep, stepsOfFiles } from './scenario.ts'
import type { ControllerTestOptions, SampleTestOptions } from './types.ts'

type Options = Omit<ControllerTestOptions, 'scenario'> & Partial<ControllerTestOptions & SampleTestOptions>

export interface Config extends Options {
  /** Step 0 is the controller's startup. */
  readonly steps: readonly PreparedStep[]
  /** Set if the scenario is generated. */
  readonly samples?: readonly NamedObject[]
  /** Applied before the controller starts. */
  readonly manifests: readonly NamedObject[]
  /** Set if the command takes the place of a Deployment. */
  readonly project: Project | undefined
  readonly notes: readonly string[]
  readonly cluster: LibrarySettings
  readonly hasDefaultTimes: boolean
  readonly settleMs: number
  readonly recoveryMs: number
  readonly timeoutMs: number
}

const jobsMax = 64

const optionNames: readonly string[] = [
  'controller',
  'scenario',
  'samples',
  'seed',
  'manifests',
  'values',
  'deployment',
  'hostNetwork',
  'stubs',
  'pods',
  'serviceAccount',
  'invariants',
  'isolation',
  'kubernetesVersion',
  'featureGates',
  'nodes',
  'disableControllers',
  'ignore',
  'faults',
  'only',
  'keepGoing',
  'timeMs',
  'jobs',
  'shard',
  'settleMs',
  'recoveryMs',
  'timeoutMs',
  'signal',
  'onProgress',
] satisfies (keyof Options)[]

export async function testConfigOf(options: Options): Promise<Config> {
  const { controller, nodes, kubernetesVersion, featureGates, disableControllers = [] } = options
  const { settleMs = 2000, recoveryMs = 5 * settleMs, timeoutMs = 60_000 } = options
  const { isolation = typeof controller === 'function' ? 'sim' : 'inproc' } = options
  const { controllerCatalog } = await import('../../controllers/index.ts')
  const builtIn = new Map(controllerCatalog.map(({ name }) => [shortName(name), name]))
  checkOptions(options)
  checkChoices('isolation', [isolation], ['inproc', 'sim'])
  checkChoices('built-in controller', disableControllers.map(shortName), [...builtIn.keys()])
  for (const [name, value] of Object.entries({ settle: settleMs, recovery: recoveryMs, timeout: timeoutMs }))
    if (!(value > 0)) throw new TypeError(`${name} must be a positive duration, found ${value}`)
  const { project, objects, notes } = await readProject(options)
  const given = options.samples && (await render(options.samples, { kubernetesVersion })).objects
  const leftOut = given?.filter((sample) => isUndefinedKind(sample, objects)) ?? []
  const samples =
    given &&
    placeSamples(
      given.filter((sample) => !leftOut.includes(sample)),
      project?.workload,
    )
  if (samples?.length === 0)
    throw new TypeError('the samples contain no object of a kind that the manifests define')
  const steps = withStartup(
    samples ? stepsOfFiles(stepFiles({ samples, changes: [], badChange: undefined })) : givenSteps(options),
  )
  for (const id of options.only ?? []) parsePerturbation(id, steps.length)
  const account =
    project &&
    `${project.workload.namespace}/${project.workload.template.spec?.serviceAccountName ?? 'default'}`
  const stepObjects = project || samples ? steps.flatMap((step) => step.objects ?? []) : []
  return {
    ...options,
    serviceAccount: options.serviceAccount ?? account,
    steps,
    samples,
    manifests: [...(project || samples ? missingNamespaces([...objects, ...stepObjects]) : []), ...objects],
    project,
    notes: [
      ...notes,
      ...leftOut.map(({ apiVersion, kind }) => `a sample was left out: ${apiVersion} has no kind ${kind}`),
    ],
    cluster: {
      ...librarySettingsOf({ isolation, members: 1, nodes, kubernetesVersion, featureGates }),
      defaultAnnotations: options.pods === undefined ? undefined : readPodRules(options.pods),
      controllers: ['*', ...disableControllers.map((name) => `-${builtIn.get(shortName(name))}`)],
    },
    hasDefaultTimes: options.settleMs === undefined && options.recoveryMs === undefined,
    settleMs,
    recoveryMs,
    timeoutMs,
  }
}

/** The first step also carries the scenario's rules for pods. */
export function withStartup(steps: readonly PreparedStep[]): readonly PreparedStep[] {
  const podRules = combinePodRules(steps.map((step) => step.podRules))
  return [{ name: 'startup', run: () => {}, podRules }, ...steps.filter((step) => !step.podRules)]
}

function givenSteps({ scenario }: Options): readonly PreparedStep[] {
  const steps =
    typeof scenario === 'string' || scenario instanceof URL
      ? readScenario(scenario)
      : scenario?.map((step): PreparedStep => {
          const unmet: PreparedStep['unmet'] = (state) =>
            step.until?.(state) ? undefined : 'its condition is false'
          return { ...step, run: (...args) => step.run(...args), unmet: step.until && unmet }
        })
  if (!steps?.some((step) => !step.podRules))
    throw new TypeError('the scenario has no steps: expected manifests or scripts')
  return steps
}

async function readProject(
  options: Options,
): Promise<Pick<Config, 'project' | 'notes'> & { readonly objects: readonly NamedObject[] }> {
  const { controller, deployment, samples, nodes, disableControllers = [] } = options
  const { objects, isRendered } = await render(options.manifests ?? [], options)
  const plain = { objects, project: undefined, notes: [] }
  if (typeof controller === 'function') return plain
  if (!isRendered && samples === undefined && deployment === undefined) {
    const names = objects.filter(({ kind }) => kind === 'Deployment').map(({ metadata }) => metadata.name)
    const note = (name: string): string =>
      `to run the controller in place of Deployment ${name}, add --deployment ${name}`
    return { ...plain, notes: names.slice(0, 1).map(note) }
  }
  const workload = findWorkload(objects, controller, deployment)
  if (workload === undefined) return plain
  if (nodes === 0 || disableControllers.some((name) => /^(deployment|replicaset)/.test(name)))
    throw new TypeError(
      `the pod of ${workload.name} needs a node, and the deployment and replicaset controllers`,
    )
  const project = await projectOf(workload, objects)
  return { project, objects: project.objects, notes: project.notes }
}

function checkOptions(options: Options): void {
  const { jobs = 1, shard, stubs = {}, seed = 1, samples } = options
  const isInRange = (value: number, max: number): boolean =>
    Number.isInteger(value) && value >= 1 && value <= max
  const check = (holds: boolean, message: string): void => {
    if (!holds) throw new TypeError(message)
  }
  checkChoices('option', Object.keys(options), optionNames)
  checkChoices('fault', options.faults ?? [], perturbationKinds)
  for (const rule of options.ignore ?? [])
    check(
      /^([A-Z]\w*(:.+)?|\*:.+)$/.test(rule),
      `cannot ignore "${rule}": expected Kind or Kind:path, such as Pod:status.phase`,
    )
  check(
    !samples || !(options.scenario ?? options.only),
    'samples generate a scenario; omit scenario and only',
  )
  check(samples !== undefined || options.seed === undefined, 'a seed applies only to samples')
  check(Number.isSafeInteger(seed), `seed must be an integer, found ${seed}`)
  check(isInRange(jobs, jobsMax), `jobs must be from 1 to ${jobsMax}, found ${jobs}`)
  check(!shard || isInRange(shard.index, shard.count), `there is no shard ${shard?.index} of ${shard?.count}`)
  check(!shard || !options.only, 'a replay cannot be divided into shards')
  for (const port of Object.entries(stubs).flat())
    check(isInRange(Number(port), 65_535), `the port of a stub must be from 1 to 65535, found ${port}`)
  const needsCommand = options.deployment !== undefined || Object.keys(stubs).length > 0
  check(
    !needsCommand || typeof options.controller !== 'function',
    'deployment and stubs apply only to a command',
  )
  check(!options.hostNetwork || Object.keys(stubs).length === 0, "stubs need a network other than the host's")
}

function shortName(controller: string): string {
  return controller.replace(/-controller$/, '')
}

function checkChoices(what: string, given: readonly string[], known: readonly string[]): void {
  const unknown = given.find((name) => !known.includes(name))
  if (unknown !== undefined) throw new TypeError(`unknown ${what} "${unknown}": expected ${known.join(', ')}`)
}
